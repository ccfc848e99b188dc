#include "metaserver/namespace/file_flags.h"

#include <fcntl.h>

#include "metaserver/namespace/permission.h"

namespace shoal::meta {

Result<uint32_t> FlagsOf(View& view, InodeId id, const pb::InodeRecord& inode) {
  if (!inode.has_xattrs()) return 0;
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, view.GetXattrs(id));
  if (!xattrs) return 0;
  for (const auto& one : xattrs->xattrs()) {
    if (one.name() == kFlagsXattr) return ParseFlags(one.value()).value_or(0);
  }
  return 0;
}

Status CheckFlags(View& view, InodeId id, const pb::InodeRecord& inode, uint32_t flags) {
  TRY_ASSIGN(const uint32_t has, FlagsOf(view, id, inode));
  if (!(has & flags)) return {};
  return Fail(ErrorCode::kNotPermitted,
              has & FS_IMMUTABLE_FL ? "it is immutable (lsattr shows 'i')" : "it is append-only (lsattr shows 'a')");
}

Status CheckFlagsForOpen(View& view, InodeId id, const pb::InodeRecord& inode, uint32_t open_flags) {
  if (!(AccessOfOpenFlags(open_flags) & kWrite)) return {};
  const bool appends = (open_flags & O_APPEND) && !(open_flags & O_TRUNC);
  return CheckFlags(view, id, inode, appends ? FS_IMMUTABLE_FL : FS_IMMUTABLE_FL | FS_APPEND_FL);
}

}  // namespace shoal::meta
