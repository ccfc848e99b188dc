// The files of a cluster as a FileTree, without a mount.
#pragma once

#include "client/api/shared.h"
#include "client/trees/tree.h"

namespace shoal::trees {

// Returns a FileTree for the cluster. Its calls wait for unreachable servers until the connection's timeout. `prefix`
// is put before paths in messages.
std::unique_ptr<FileTree> MakeRemoteTree(std::shared_ptr<api_internal::Shared> shared, std::string prefix,
                                         bool bare_errors = false);

}  // namespace shoal::trees
