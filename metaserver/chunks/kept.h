// Kept pieces: replicas and parts that no chunk record names, and that are not deleted yet.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Why a replica is kept. On disk: never reuse a number.
enum class KeptBecause : uint32_t {
  kNoRecord = 1,   // no file has its chunk
  kNewer = 2,      // its version is above the record's
  kOlder = 3,      // below it, and from before a restore
  kSpare = 4,      // another was in its place, but no good one is in reach
  kMoved = 5,      // the record has it at another server
  kForBackup = 6,  // its file has a newer copy of the chunk, but a metadata backup may name this one
};

// Part of the operation that deletes the record: keeps the piece until its `keep_until_ns`, or until room is short.
void KeepForBackups(View& view, ChunkId chunk, const pb::ChunkRecord& record, const pb::ReplicaRecord& piece);

// Part of an operation.
Result<bool> IsKeptAs(View& view, ServerId server, ChunkId chunk, InstanceId instance, KeptBecause why);

}  // namespace shoal::meta
