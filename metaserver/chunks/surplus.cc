#include "metaserver/chunks/surplus.h"

#include <algorithm>

namespace shoal::meta {

Surplus FindSurplus(const Chunkservers& servers, const KnownDamage& damage, ChunkId chunk,
                    const pb::ChunkRecord& record) {
  Surplus surplus;
  size_t wanted = std::max(1u, record.copies());
  surplus.any = static_cast<size_t>(record.replicas_size()) > wanted;
  if (!surplus.any || damage.lost_blocks.contains(chunk)) return surplus;
  std::vector<PlacementCandidate> placeable = servers.Candidates(), holders;
  std::vector<InstanceId> instances;
  size_t good = 0;
  for (const pb::ReplicaRecord& r : record.replicas()) {
    InstanceId instance(r.instance());
    if (!servers.IsLive(r.server()) && !servers.IsDead(r.server())) return surplus;  // writers would wait for it
    if (!servers.IsLive(r.server()) || damage.IsBad(instance)) continue;
    good++;
    auto candidate = std::ranges::find(placeable, ServerId(r.server()), &PlacementCandidate::server);
    if (candidate == placeable.end()) {
      surplus.instance = instance;
    } else {
      holders.push_back(*candidate);
      instances.push_back(instance);
    }
  }
  surplus.can_go = good >= wanted;
  if (good <= wanted) {
    surplus.instance = {};
  } else if (!surplus.instance) {
    surplus.instance = instances[PickSurplus(holders)];
  }
  return surplus;
}

}  // namespace shoal::meta
