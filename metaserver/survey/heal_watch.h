// HealWatch: estimates how long repairs would take if the chunkserver with the most data were lost.
#pragma once

#include "common/rpc/rpc.h"
#include "metaserver/chunks/context.h"
#include "metaserver/scheduler/estimate.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

// Measures the speed of repairs while there are enough of them to keep the disks busy, and estimates from it the time
// to repair a lost server. The measurements are lost at a restart. Namespace thread; owner: TopOps.
class HealWatch : ChunkContext {
 public:
  explicit HealWatch(const ChunkContext& context) : ChunkContext(context) {}
  void Tick();  // call often; takes at most one sample a second
  void Fill(pb::Overview* out) const;

 private:
  SteadyTime looked_{};
  Amount made_;  // total bytes and chunks repaired as of `looked_`
  bool was_busy_ = false, were_small_ = false;
  // Measured repair speeds: bytes of disk work per disk per second, and small replicas per second in the whole cluster.
  Speed disk_speed_, small_speed_;
};

}  // namespace shoal::meta
