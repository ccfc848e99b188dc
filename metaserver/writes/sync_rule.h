// When a chunk counts as synced for a snapshot or a clone. Pure.
#pragma once

#include <algorithm>
#include <optional>
#include <span>

namespace shoal::meta {

// What a sync has achieved at one current replica.
enum class ReplicaSync {
  kSynced,
  kPending,
  kFailed,  // it is bad, or some disk of its server could not sync
  kDead,    // its server
};

// The replica that has to be synced next; none: the chunk is durable. Failed and dead replicas are needed only if no
// other has the data on its disk.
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
