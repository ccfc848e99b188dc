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
// Attr.foreign_change, for the view's actor.
uint64_t ForeignChange(const View& view, const pb::InodeRecord& inode);
// Whether this client (Session::author) has made the file's last change.
bool IsLastChangeBy(uint64_t author, const pb::InodeRecord& inode);
// Whether the metaserver has presumed a write by this client, and only that client's late or replayed requests have
// changed the file since. The client may then know a `change` that is too low by one.
bool IsPresumedWrittenBy(uint64_t author, const pb::InodeRecord& inode);
void FillAttr(const View& view, InodeId id, const pb::InodeRecord& inode, pb::Attr* attr);

// Each raises `change`, too, in the name of the view's actor. Any other raise is foreign to all clients.
void TouchChanged(const View& view, pb::InodeRecord* inode);   // ctime
void TouchModified(const View& view, pb::InodeRecord* inode);  // mtime and ctime
// TouchModified for a write that the actor's client may have made and not committed (writes/overwriters.h).
void TouchPresumed(const View& view, pb::InodeRecord* inode);

// What a change of the owner, and a write or truncation by one without CAP_FSETID, does to the mode: clears
// set-user-id, and set-group-id where the group may execute or the bit is not left to the caller. Returns whether it
// changed anything.
bool ClearSetIds(const pb::Caller& caller, pb::InodeRecord* inode);

}  // namespace shoal::meta
