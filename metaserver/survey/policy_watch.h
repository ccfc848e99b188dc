// PolicyWatch: reports the state of storage policies in the cluster overview and in the metrics.
#pragma once

#include <map>

#include "common/base/metrics.h"
#include "common/base/task.h"
#include "metaserver/chunks/context.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

class PolicySweeper;

// Copies the PolicySweeper's counts into reports and gauges. Namespace thread; owner: ChunkService.
class PolicyWatch : ChunkContext {
 public:
  PolicyWatch(const ChunkContext& context, Metrics& metrics, PolicySweeper& sweeper);
  // Recounts the chunks by their compliance with storage policies, unless the counts are recent. If the last count was
  // slow, only requests a new one, without waiting for it. Does nothing during startup, while a count is running, after
  // a failed count, or if policies are not in use.
  Task<void> Refresh();
  // Adds the state of the storage policies to `out`. Adds nothing if no policy was ever set.
  void Fill(pb::Overview* out) const;
  void SetGauges();

 private:
  PolicySweeper& sweeper_;

  Gauge &coded_chunks_, &coded_bytes_, &saved_bytes_, &left_bytes_, &paused_;
  std::map<int, Gauge*> waiting_;  // by pb::PolicyWait::Reason
};

}  // namespace shoal::meta
