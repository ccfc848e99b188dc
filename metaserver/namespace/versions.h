// Past records: what snapshots see of records that have changed since.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// The last part of every operation. Each changed inode, bucket, xattrs or extent gets its `since` and editor, and what
// it replaces becomes a past record if a snapshot sees that. Does nothing before the first snapshot.
Status KeepVersions(View& view);

// Part of an operation: passes a past record of a snapshot that is being deleted to the next older one that sees it, or
// deletes it. Gives the chunk that has lost a reference by that, or none.
Result<ChunkId> PassOnVersion(View& view, const Key& past);

// What a shared chunk counts for in SnapshotRecord.bytes.
uint64_t HeldBytes(const pb::ChunkRecord& chunk);

}  // namespace shoal::meta
