// Adds the records of change feeds to an operation's own batch.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

class Sessions;

// A user of a session. Either may be unknown.
pb::FeedActor FeedActorOf(const Sessions& sessions, SessionId session, uint32_t uid);

// Whether a record comes with a FeedMove for its inode, and one for its `other_inode` if it has that.
bool HasFeedMove(const pb::FeedRecord& record);
// What a record counts for in FeedState.bytes.
uint64_t FeedBytesOf(const pb::FeedRecord& record);

// The rest are parts of operations.

// After all else: records what the view has done to names and attributes.
Status RecordNamesAndAttributes(View& view, const Sessions& sessions);
// Adds a record for each of the inode's directories to the feeds that contain that. False: none does.
Result<bool> RecordAtInode(View& view, pb::FeedRecord::Kind kind, InodeId id, const pb::FeedActor& actor);

}  // namespace shoal::meta
