// The rule for when a chunk counts as durable while a directory tree is synced (tree_sync.h), as for a snapshot. No
// I/O.
#pragma once

#include <algorithm>
#include <optional>
#include <span>

namespace shoal::meta {

// How far the sync of one up-to-date replica has come.
enum class ReplicaSync {
  kSynced,
  kPending,
  kFailed,  // the replica is known to be faulty, or some disk of its server could not sync
  kDead,    // the replica's server is down
};

// Returns the index of the replica to sync next, or nullopt if the chunk counts as durable. Every kPending replica must
// be synced. kFailed and kDead replicas are tried only if no replica is kSynced.
inline std::optional<size_t> NextToSync(std::span<const ReplicaSync> replicas) {
  for (const ReplicaSync state :
       {ReplicaSync::kPending, ReplicaSync::kSynced, ReplicaSync::kFailed, ReplicaSync::kDead}) {
    const auto found = std::ranges::find(replicas, state);
    if (found == replicas.end()) continue;
    if (state == ReplicaSync::kSynced) break;
    return static_cast<size_t>(found - replicas.begin());
  }
  return std::nullopt;
}

}  // namespace shoal::meta
