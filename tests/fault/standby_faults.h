// Faults of the storm over three metaservers.
#pragma once

#include <functional>

#include "tests/cluster/support/lossy.h"
#include "tests/fault/faults.h"

namespace shoal::test {

// Of the metaservers, their disks and their etcds; the disks are put on file systems that forget. Healing returns when
// all are in sync again. `long_ones`: some freezes last for a minute, and etcd is away for minutes.
class StandbyFaults : public Faults {
 public:
  StandbyFaults(Cluster& cluster, uint64_t seed, bool long_ones);
  ~StandbyFaults() override { Heal(); }

  static const std::vector<std::string>& Kinds();
  std::string Strike(const std::string& kind) override;
  Milliseconds Duration(const std::string& kind) override;
  void Heal() override;

 private:
  uint64_t Below(uint64_t limit) { return random_() % limit; }
  std::string StrikeEtcd(const std::string& kind);
  std::string CutPower(const std::string& kind);
  std::string SwitchTo(const std::string& name);
  std::string KillJoining();

  Cluster& cluster_;
  LossyDisks disks_;
  std::mt19937_64 random_;
  const bool long_ones_;
  bool struck_ = false;
  std::function<void()> undo_;  // before what has ended is started again
};

}  // namespace shoal::test
