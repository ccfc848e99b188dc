// An inode's record, its attributes on the wire, and its times.
#pragma once

#include "common/base/ids.h"
#include "common/proto/meta.pb.h"
#include "common/proto/record.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// To clients, an inode that only the trash keeps does not exist.
inline bool IsGone(const pb::InodeRecord* inode) { return !inode || inode->trash().dormant(); }
// The inode's record; kStale when there is none (any more).
Result<const pb::InodeRecord*> NeedInode(View& view, InodeId id);

uint64_t AllocatedBytes(const pb::InodeRecord& inode);
void FillAttr(InodeId id, const pb::InodeRecord& inode, pb::Attr* attr);

// Each raises `change`, too.
inline void TouchChanged(pb::InodeRecord* inode, int64_t now_ns) {  // ctime
  inode->set_ctime_ns(now_ns);
  inode->set_change(inode->change() + 1);
}
inline void TouchModified(pb::InodeRecord* inode, int64_t now_ns) {  // mtime and ctime
  inode->set_mtime_ns(now_ns);
  TouchChanged(inode, now_ns);
}

// What a change of the owner, and a write or truncation by one without CAP_FSETID, does to the mode: clears
// set-user-id, and set-group-id where the group may execute or the bit is not left to the caller. Returns whether it
// changed anything.
bool ClearSetIds(const pb::Caller& caller, pb::InodeRecord* inode);

}  // namespace shoal::meta
