// The tree of a cluster, for a command.
#pragma once

#include "tools/cli/cluster.h"
#include "tools/cli/files/tree.h"

namespace shoal::cli {

// `cluster`: HOST[:PORT], or empty: as the settings say. A failure says what to do next, and has exit code 3 when
// nobody answers. Once it is connected, calls wait for servers that are away as a mount's do (kMountTimeout).
std::expected<std::unique_ptr<FileTree>, Failure> ConnectTree(ClientSettings settings, const std::string& cluster,
                                                              const std::string& verb);

}  // namespace shoal::cli
