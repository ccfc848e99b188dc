// PolicyWatch: storage policies in the overview and in the metrics.
#pragma once

#include <vector>

#include "common/base/metrics.h"
#include "common/base/task.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

class PolicySweeper;
class PolicyTable;
class Sessions;

// Namespace thread; owner: ChunkService.
class PolicyWatch {
 public:
  PolicyWatch(Metrics& metrics, const Sessions& sessions, const PolicyTable& policies, PolicySweeper& sweeper);
  // See PolicySweeper::Refresh.
  Task<void> Refresh();
  // Adds nothing if no policy was ever set.
  void Fill(pb::Overview* out) const;
  void SetGauges();

 private:
  const Sessions& sessions_;
  const PolicyTable& policies_;
  PolicySweeper& sweeper_;

  Gauge &coded_chunks_, &coded_bytes_, &saved_bytes_, &left_bytes_, &paused_, &thawing_clients_;
  std::vector<Gauge*> waiting_;  // by pb::PolicyWait::Reason
};

}  // namespace shoal::meta
