// Resolves paths with several components.
#pragma once

#include <string_view>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Returns the inode at `path`, such as "a/b", from the root. The caller needs search permission on each directory.
Result<InodeId> ResolvePath(View& view, std::string_view path);
// Returns `inode` if it is not 0, or else the inode at `path`.
inline Result<InodeId> ResolveTarget(View& view, uint64_t inode, std::string_view path) {
  return inode ? InodeId(inode) : ResolvePath(view, path);
}

}  // namespace shoal::meta
