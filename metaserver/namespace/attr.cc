#include "metaserver/namespace/attr.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/limits.h"
#include "common/cluster/posix_rules.h"
#include "metaserver/db/authors.h"
#include "metaserver/namespace/permission.h"

namespace shoal::meta {

Result<const pb::InodeRecord*> NeedInode(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (IsGone(inode)) return Fail(ErrorCode::kStale, fmt::format("inode {:x} no longer exists", id.value));
  return inode;
}

uint64_t AllocatedBytes(const pb::InodeRecord& inode) {
  if (!S_ISREG(inode.mode())) return S_ISDIR(inode.mode()) ? kBlockSize : 0;
  const uint64_t full = (inode.size() + kBlockSize - 1) / kBlockSize * kBlockSize;
  const uint64_t uncounted = inode.written_chunks() - std::min(inode.written_chunks(), inode.counted_chunks());
  // Report at least one block for a file that was written, because GNU tar treats a file without blocks as one hole and
  // does not read it. The recorded count may be too low after a metadata restore or a writer's death.
  const uint64_t least = inode.written_chunks() > 0 ? kBlockSize : 0;
  return std::min(full, std::max(least, uncounted * kChunkSize + inode.blocks() * kBlockSize));
}

bool IsPresumedWrittenBy(uint64_t author, const pb::InodeRecord& inode) {
  return author != 0 && HasLastAuthor(inode, PresumedAuthor(author));
}

bool IsLastChangeBy(uint64_t author, const pb::InodeRecord& inode) {
  return HasLastAuthor(inode, author) || IsPresumedWrittenBy(author, inode);
}

uint64_t ForeignChange(const View& view, const pb::InodeRecord& inode) {
  const uint64_t author = view.author();
  if (author == 0) return 0;
  return IsLastChangeBy(author, inode) ? inode.authored_from() : inode.change();
}

void FillAttr(const View& view, InodeId id, const pb::InodeRecord& inode, pb::Attr* attr) {
  attr->set_inode(id.value);
  attr->set_mode(inode.mode());
  attr->set_nlink(inode.nlink());
  attr->set_uid(inode.uid());
  attr->set_gid(inode.gid());
  attr->set_rdev(inode.rdev());
  attr->set_size(inode.size());
  attr->set_allocated_bytes(AllocatedBytes(inode));
  attr->set_atime_ns(inode.atime_ns());
  attr->set_mtime_ns(inode.mtime_ns());
  attr->set_ctime_ns(inode.ctime_ns());
  attr->set_btime_ns(inode.btime_ns());
  attr->set_change(inode.change());
  attr->set_foreign_change(ForeignChange(view, inode));
  attr->set_copies(inode.copies());
  attr->set_is_area(inode.is_area());
  attr->set_entries(inode.entries());
  attr->set_written_elsewhere(view.IsWrittenElsewhere(id));
  attr->set_no_xattrs(!inode.has_xattrs() && inode.access_acl().empty() && inode.default_acl().empty());
}

void TouchChanged(const View& view, pb::InodeRecord* inode) {
  if (S_ISREG(inode->mode())) {
    const uint64_t author = view.author();
    inode->set_authored_from(ForeignChange(view, *inode));
    // If the metaserver has assumed a write by this client because it died, keep that note for late or replayed
    // requests. The client sent them before it could learn of the assumed write, and more may follow.
    const bool unaware = (view.again() || view.caller().late()) && IsPresumedWrittenBy(author, *inode);
    if (!unaware) inode->set_author(author);
    inode->set_authored_to(inode->change() + 1);
  }
  inode->set_ctime_ns(view.now_ns());
  inode->set_change(inode->change() + 1);
}

void TouchModified(const View& view, pb::InodeRecord* inode) {
  inode->set_mtime_ns(view.now_ns());
  TouchChanged(view, inode);
}

void TouchPresumed(const View& view, pb::InodeRecord* inode) {
  TouchModified(view, inode);
  inode->set_author(PresumedAuthor(view.author()));
}

bool ClearSetIds(const pb::Caller& caller, pb::InodeRecord* inode) {
  if (S_ISDIR(inode->mode())) return false;
  const uint32_t clear = SetIdsToClear(inode->mode(), MaySetGroupId(caller, *inode));
  if (!clear) return false;
  inode->set_mode(inode->mode() & ~clear);
  return true;
}

}  // namespace shoal::meta
