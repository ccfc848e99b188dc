// Retired pieces: a chunk's record lists the replicas and parts that have left it, until their files are deleted.
#pragma once

#include "metaserver/chunks/retention.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// In place of the digest of a checksum table that could not be read. It equals no other.
inline constexpr uint64_t kUnknownDigest = 1;

// Null: the record does not list it.
const pb::ReplicaRecord* FindRetired(const pb::ChunkRecord& record, InstanceId instance);
// Lists a piece, whose `digest` is that of the chunk's present content or 0. The list is bounded: the oldest entry
// goes.
void AddRetired(pb::ChunkRecord* record, pb::ReplicaRecord piece);
// Part of an operation that has read the record. Null: it does not list the piece.
pb::ReplicaRecord* MutableRetired(View& view, ChunkId chunk, const pb::ChunkRecord& record, InstanceId instance);
void RemoveRetired(pb::ChunkRecord* record, InstanceId instance);

// The chunk has not been written since the piece left.
bool IsCurrent(const Life& life, const pb::ChunkRecord& record, const pb::ReplicaRecord& retired);
// Whether a retired or lagging replica, whose server has it at `version`, is newer than the one from which the chunk
// went on after a restore. All versions since the restore are higher than either.
bool IsNewerThanRestored(const Life& life, const pb::ReplicaRecord& absentee, uint32_t version);
// The record's own `digest`, if the chunk has not been written since; else 0.
uint64_t KeptDigest(const Life& life, const pb::ChunkRecord& record);
// Part of every operation that lets the chunk be written: no retired replica is current from now on.
void OutdateRetired(View& view, ChunkId chunk, const pb::ChunkRecord& record);

// kUnavailable while a server may still bring back lost blocks of the chunk. It could heal neither a copy on write nor
// a thawed chunk.
Status CheckNoDonorIsAbsent(const Chunkservers& servers, ChunkId chunk, const pb::ChunkRecord& record);

// DecideRetention for a file of `server` that is none of the record's pieces, as the servers are now.
Retention RetentionOf(const Chunkservers& servers, const KnownDamage& damage, const Life& life, ChunkId chunk,
                      const pb::ChunkRecord& record, ServerId server, InstanceId instance, bool newer = false);

}  // namespace shoal::meta
