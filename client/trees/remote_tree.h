// The files of a cluster as a FileTree, without a mount.
#pragma once

#include "client/api/shared.h"
#include "client/trees/tree.h"

namespace shoal::trees {

// Its calls wait for servers that are away, until the connection's timeout. `prefix`: see FileTree::Prefix.
std::unique_ptr<FileTree> MakeRemoteTree(std::shared_ptr<api_internal::Shared> shared, std::string prefix,
                                         bool bare_errors = false);

}  // namespace shoal::trees
