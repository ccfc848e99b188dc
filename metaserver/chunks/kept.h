// Kept pieces: replicas and parts that no chunk record names, and that are not deleted yet.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Why a replica that no chunk record lists is not deleted. The values are stored on disk, so never reuse one.
enum class KeptBecause : uint32_t {
  kNoRecord = 1,   // the metadata has no record of the replica's chunk
  kNewer = 2,      // it is newer than the chunk's record, or may have writes that a metadata restore lost
  kOlder = 3,      // it is outdated, and predates a restore of the metadata
  kSpare = 4,      // the replica was replaced, but its chunk has too few good copies to do without it
  kMoved = 5,      // the chunk record lists it on another server
  kForBackup = 6,  // a newer chunk has replaced this one in its file, but a metadata backup may refer to it
};

// Keeps the replica or part `piece` for metadata backups that may refer to it: at least until `record.keep_until_ns`,
// unless its server runs short of space. Call in the operation that deletes the chunk's record.
void KeepForBackups(View& view, ChunkId chunk, const pb::ChunkRecord& record, const pb::ReplicaRecord& piece);

// Returns whether this replica or part is being kept for the reason `why`. Call inside a metadata operation.
Result<bool> IsKeptAs(View& view, ServerId server, ChunkId chunk, InstanceId instance, KeptBecause why);

}  // namespace shoal::meta
