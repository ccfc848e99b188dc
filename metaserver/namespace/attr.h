// Helpers to read an inode's record, fill in its attributes for clients, and update its times.
#pragma once

#include "common/base/ids.h"
#include "common/proto/meta.pb.h"
#include "common/proto/record.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Returns whether clients should see the inode as deleted: it has no record, or only the trash keeps it.
inline bool IsGone(const pb::InodeRecord* inode) { return !inode || inode->trash().dormant(); }
// Returns the inode's record. Fails with kStale if the inode does not exist, or only in the trash.
Result<const pb::InodeRecord*> NeedInode(View& view, InodeId id);

uint64_t AllocatedBytes(const pb::InodeRecord& inode);
// Returns the inode's change counter as of the last change not made by the requesting client, or 0 if that client is
// unknown. For anything but a regular file, every change counts.
uint64_t ForeignChange(const View& view, const pb::InodeRecord& inode);
// Returns whether the file's last change is attributed to the client `author` (Session::author).
bool IsLastChangeBy(uint64_t author, const pb::InodeRecord& inode);
// Returns whether the file's last change is a write that the metaserver assumed because the client `author` died while
// it could overwrite the file. That client's late or replayed requests don't count as later changes. The client's copy
// of the change counter may then be too low by one.
bool IsPresumedWrittenBy(uint64_t author, const pb::InodeRecord& inode);
void FillAttr(const View& view, InodeId id, const pb::InodeRecord& inode, pb::Attr* attr);

// These set the inode's times and increment its change counter. For a regular file they also record the requesting
// client as the author; an increment made elsewhere counts as somebody else's change for every client.
void TouchChanged(const View& view, pb::InodeRecord* inode);   // ctime
void TouchModified(const View& view, pb::InodeRecord* inode);  // mtime and ctime
// Updates mtime, ctime and the change counter for a write that a client may have made but did not commit before it died
// (writes/overwriters.h).
void TouchPresumed(const View& view, pb::InodeRecord* inode);

// Clears the mode bits that a chown, or a write or truncation without CAP_FSETID, must clear: set-user-id, and also
// set-group-id if the file is group-executable or the caller may not set that bit. Leaves directories alone. Returns
// whether the mode changed.
bool ClearSetIds(const pb::Caller& caller, pb::InodeRecord* inode);

}  // namespace shoal::meta
