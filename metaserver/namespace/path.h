// Paths of several names.
#pragma once

#include <string_view>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// What "a/b" is, from the root; the caller must be allowed to look there.
Result<InodeId> ResolvePath(View& view, std::string_view path);
// What a request names: `inode`, or else `path`.
inline Result<InodeId> ResolveTarget(View& view, uint64_t inode, std::string_view path) {
  return inode ? InodeId(inode) : ResolvePath(view, path);
}

}  // namespace shoal::meta
