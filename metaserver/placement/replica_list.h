// Who is in a chunk's record. What that amounts to is for Redundancy to say.
#pragma once

#include <algorithm>
#include <vector>

#include "common/base/ids.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

inline bool IsCoded(const pb::ChunkRecord& record) { return record.has_coding(); }

// Its parts if it is coded, else its replicas.
inline const auto& PiecesOf(const pb::ChunkRecord& record) {
  return IsCoded(record) ? record.parts() : record.replicas();
}

// A replica or a part. Null: the record does not have it.
inline const pb::ReplicaRecord* FindPiece(const pb::ChunkRecord& record, InstanceId instance) {
  const auto found = std::ranges::find(PiecesOf(record), instance.value, &pb::ReplicaRecord::instance);
  return found == PiecesOf(record).end() ? nullptr : &*found;
}

// A server has at most one. Null: it has none.
inline const pb::ReplicaRecord* PieceOn(const pb::ChunkRecord& record, ServerId server) {
  const auto found = std::ranges::find(PiecesOf(record), server.value, &pb::ReplicaRecord::server);
  return found == PiecesOf(record).end() ? nullptr : &*found;
}

// Its replicas may be frozen, or ahead of the record. That never happens to parts.
inline bool HasPendingRaise(const pb::ChunkRecord& record) { return record.pending_version() && !IsCoded(record); }

// Null: the record does not have it.
inline const pb::ReplicaRecord* FindReplica(const pb::ChunkRecord& record, InstanceId instance) {
  const auto found = std::ranges::find(record.replicas(), instance.value, &pb::ReplicaRecord::instance);
  return found == record.replicas().end() ? nullptr : &*found;
}

// A server has at most one. Null: it has none.
inline const pb::ReplicaRecord* ReplicaOn(const pb::ChunkRecord& record, ServerId server) {
  const auto found = std::ranges::find(record.replicas(), server.value, &pb::ReplicaRecord::server);
  return found == record.replicas().end() ? nullptr : &*found;
}

// Its server was down during a recovery that left too few others. It serves nobody until a recovery has raised it, and
// the chunk is not written until then, or until it is replaced.
inline bool Lags(const pb::ReplicaRecord& replica) { return replica.lagging_version() != 0; }

// With a lower one it is stale.
inline uint32_t ExpectedVersion(const pb::ChunkRecord& record, const pb::ReplicaRecord& replica) {
  return Lags(replica) ? replica.lagging_version() : record.version();
}

// In the order of the chain.
inline std::vector<ServerId> HoldersOf(const pb::ChunkRecord& record) {
  std::vector<ServerId> servers;
  for (const pb::ReplicaRecord& r : record.replicas()) servers.emplace_back(r.server());
  return servers;
}

}  // namespace shoal::meta
