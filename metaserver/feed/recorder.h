// Writes change feed records in the same transaction as the operation that they describe.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

class Sessions;

// Returns the user, host and key name to record for a change by `uid` in `session`. Leaves out the user if `uid` is
// kUnknownUser, and the rest if there is no such session.
pb::FeedActor FeedActorOf(const Sessions& sessions, SessionId session, uint32_t uid);

// Returns whether `record` is stored together with a FeedMove (a logged name change) for its inode, and for its
// `other_inode` if it has one.
bool HasFeedMove(const pb::FeedRecord& record);
// Returns how many bytes `record` adds to the feed's size, FeedState.bytes.
uint64_t FeedBytesOf(const pb::FeedRecord& record);

// The following functions run inside a metadata operation.

// Adds feed records for the view's changes to names and attributes. Call it after the operation has made those changes.
Status RecordNamesAndAttributes(View& view, const Sessions& sessions);
// Adds a record about inode `id` to each feed that covers it, once per parent directory. Skips an inode without a name
// and, unless `kind` is ATTRIBUTES, one that is not a regular file. Returns whether it added any record.
Result<bool> RecordAtInode(View& view, pb::FeedRecord::Kind kind, InodeId id, const pb::FeedActor& actor);

}  // namespace shoal::meta
