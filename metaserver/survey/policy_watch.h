// PolicyWatch: storage policies in the overview and in the metrics.
#pragma once

#include <vector>

#include "common/base/metrics.h"
#include "common/base/task.h"
#include "metaserver/chunks/context.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

class PolicySweeper;

// Namespace thread; owner: ChunkService.
class PolicyWatch : ChunkContext {
 public:
  PolicyWatch(const ChunkContext& context, Metrics& metrics, PolicySweeper& sweeper);
  // See PolicySweeper::Refresh.
  Task<void> Refresh();
  // Adds nothing if no policy was ever set.
  void Fill(pb::Overview* out) const;
  void SetGauges();

 private:
  PolicySweeper& sweeper_;

  Gauge &coded_chunks_, &coded_bytes_, &saved_bytes_, &left_bytes_, &paused_, &thawing_clients_;
  std::vector<Gauge*> waiting_;  // by pb::PolicyWait::Reason
};

}  // namespace shoal::meta
