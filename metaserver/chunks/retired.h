// Helpers for retired replicas and parts: those that were removed from a chunk, but stay listed in its record until
// their files are deleted.
#pragma once

#include "metaserver/chunks/retention.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Stands for the digest of a checksum table that could not be read. It matches no other digest.
inline constexpr uint64_t kUnknownDigest = 1;

// Returns the entry for `instance` in the record's list of retired (removed, not yet deleted) replicas and parts, or
// null.
const pb::ReplicaRecord* FindRetired(const pb::ChunkRecord& record, InstanceId instance);
// Adds a replica or part to the record's retired list, dropping the oldest entry if the list is full. `piece.digest`
// must be that of the chunk's current content, or 0.
void AddRetired(pb::ChunkRecord* record, pb::ReplicaRecord piece);
// Returns the writable entry for `instance` in the record's retired list, or null. Call inside the operation that read
// `record`.
pb::ReplicaRecord* MutableRetired(View& view, ChunkId chunk, const pb::ChunkRecord& record, InstanceId instance);
void RemoveRetired(pb::ChunkRecord* record, InstanceId instance);

// Returns whether `retired` is known to have the chunk's current content, because the chunk has not been written since
// `retired` was removed from it.
bool IsCurrent(const Life& life, const pb::ChunkRecord& record, const pb::ReplicaRecord& retired);
// Returns whether the replica `absentee` may have writes that the chunk lost in a metadata restore. It may if it missed
// a recovery, and its server reports a `version` that dates from before the restore but is higher than the version
// recorded for the replica.
bool IsNewerThanRestored(const Life& life, const pb::ReplicaRecord& absentee, uint32_t version);
// Returns `record.digest` if the chunk is known not to have been written since it was computed, or else 0.
uint64_t KeptDigest(const Life& life, const pb::ChunkRecord& record);
// Marks the chunk's retired replicas as outdated. Every operation that allows a write to the chunk must call this.
void OutdateRetired(View& view, ChunkId chunk, const pb::ChunkRecord& record);

// Returns a server that has a retired replica of the chunk, and is down or has a failed disk. Returns null if there is
// none.
const ServerEntry* FindAbsentRetired(const Chunkservers& servers, const pb::ChunkRecord& record);

// Fails with kUnavailable if the chunk has lost blocks that an unreachable or outdated replica may still supply. Check
// this before a copy-on-write or a conversion from erasure coding to replicas, since that replica could not repair the
// result.
Status CheckNoDonorIsAbsent(const Chunkservers& servers, ChunkId chunk, const pb::ChunkRecord& record);

// Collects the current facts about `instance`, a replica or part on `server` that is not a member of the chunk, and
// returns DecideRetention's verdict.
Retention RetentionOf(const Chunkservers& servers, const KnownDamage& damage, const Life& life, ChunkId chunk,
                      const pb::ChunkRecord& record, ServerId server, InstanceId instance, bool newer = false);

}  // namespace shoal::meta
