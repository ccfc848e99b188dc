// HealWatch: how long the loss of the largest server would take to heal.
#pragma once

#include "common/rpc/rpc.h"
#include "metaserver/chunks/context.h"
#include "metaserver/scheduler/estimate.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

// Measures repairs while there are enough of them to keep the disks busy, and forgets that at a restart. Namespace
// thread; owner: TopOps.
class HealWatch : ChunkContext {
 public:
  explicit HealWatch(const ChunkContext& context) : ChunkContext(context) {}
  void Tick();  // called often
  void Fill(pb::Overview* out) const;

 private:
  SteadyTime looked_{};
  Amount made_;  // by then
  bool was_busy_ = false, were_small_ = false;
  Speed disk_speed_, small_speed_;  // as in Healing
};

}  // namespace shoal::meta
