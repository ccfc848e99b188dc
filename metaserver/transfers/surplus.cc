#include "metaserver/transfers/surplus.h"

namespace shoal::meta {

Surplus FindSurplus(const Chunkservers& servers, const KnownDamage& damage, ChunkId chunk,
                    const pb::ChunkRecord& record, std::string_view storage_class) {
  const Redundancy redundancy = servers.RedundancyOf(record, damage);
  Surplus surplus;
  surplus.any = redundancy.surplus() > 0;
  surplus.can_go = redundancy.trimmable() && !damage.lost_blocks.contains(chunk);
  if (!surplus.can_go || !redundancy.MayGo({Presence::kLive, Integrity::kGood})) return surplus;
  std::vector<PlacementCandidate> holders;
  std::vector<InstanceId> instances;
  for (const pb::ReplicaRecord& r : record.replicas()) {
    InstanceId instance(r.instance());
    if (!servers.IsLive(r.server()) || damage.IsBad(instance) || Lags(r)) continue;
    const auto candidate = servers.picker().Candidate(ServerId(r.server()), BootNow(), storage_class);
    if (!candidate) {
      surplus.instance = instance;
    } else {
      holders.push_back(*candidate);
      instances.push_back(instance);
    }
  }
  // A server's lease may have expired since `redundancy` counted the live replicas. If too few are live now, delete
  // none.
  if (!surplus.instance && holders.size() <= redundancy.wanted()) return {.any = true};
  if (!surplus.instance) surplus.instance = instances[PickSurplus(holders)];
  return surplus;
}

}  // namespace shoal::meta
