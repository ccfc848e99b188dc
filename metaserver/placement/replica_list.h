// Helpers that look up the replicas and erasure-coded parts in a chunk's record. Redundancy judges their health.
#pragma once

#include <algorithm>
#include <vector>

#include "common/base/ids.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

inline bool IsCoded(const pb::ChunkRecord& record) { return record.has_coding(); }

// Returns the chunk's parts if it is erasure-coded, else its replicas.
inline const auto& PiecesOf(const pb::ChunkRecord& record) {
  return IsCoded(record) ? record.parts() : record.replicas();
}

// Returns the replica or erasure-coded part with this instance number, or null if the record has none.
inline const pb::ReplicaRecord* FindPiece(const pb::ChunkRecord& record, InstanceId instance) {
  const auto found = std::ranges::find(PiecesOf(record), instance.value, &pb::ReplicaRecord::instance);
  return found == PiecesOf(record).end() ? nullptr : &*found;
}

// Returns the chunk's replica or erasure-coded part on `server`, which has at most one, or null if it has none.
inline const pb::ReplicaRecord* PieceOn(const pb::ChunkRecord& record, ServerId server) {
  const auto found = std::ranges::find(PiecesOf(record), server.value, &pb::ReplicaRecord::server);
  return found == PiecesOf(record).end() ? nullptr : &*found;
}

// Returns whether a change of the chunk's version has begun but is not committed, so that its replicas may refuse
// writes or have a newer version than the record. That never happens to an erasure-coded chunk.
inline bool HasPendingRaise(const pb::ChunkRecord& record) { return record.pending_version() && !IsCoded(record); }

// Returns the replica with this instance number, or null if the record has none.
inline const pb::ReplicaRecord* FindReplica(const pb::ChunkRecord& record, InstanceId instance) {
  const auto found = std::ranges::find(record.replicas(), instance.value, &pb::ReplicaRecord::instance);
  return found == record.replicas().end() ? nullptr : &*found;
}

// Returns the chunk's replica on `server`, which has at most one, or null if it has none.
inline const pb::ReplicaRecord* ReplicaOn(const pb::ChunkRecord& record, ServerId server) {
  const auto found = std::ranges::find(record.replicas(), server.value, &pb::ReplicaRecord::server);
  return found == record.replicas().end() ? nullptr : &*found;
}

// Returns whether the replica lags: its server was down during a recovery, but it stayed in the record because too few
// others were left. It serves no reads until a recovery updates it. The chunk is not written until the replica is
// updated or has left the record.
inline bool Lags(const pb::ReplicaRecord& replica) { return replica.lagging_version() != 0; }

// Returns the version that the replica should have. With a lower version it is stale.
inline uint32_t ExpectedVersion(const pb::ChunkRecord& record, const pb::ReplicaRecord& replica) {
  return Lags(replica) ? replica.lagging_version() : record.version();
}

// Returns the servers of the chunk's replicas, in the order in which a write passes through them.
inline std::vector<ServerId> HoldersOf(const pb::ChunkRecord& record) {
  std::vector<ServerId> servers;
  for (const pb::ReplicaRecord& r : record.replicas()) servers.emplace_back(r.server());
  return servers;
}

}  // namespace shoal::meta
