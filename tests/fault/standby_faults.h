// Faults for the random fault test `storm`, when it runs with three metaservers.
#pragma once

#include <functional>

#include "tests/cluster/support/lossy.h"
#include "tests/fault/faults.h"

namespace shoal::test {

// Injects faults into the metaservers, their disks and their etcd members. The constructor moves the metaservers' data
// to file systems that can simulate a power cut. Heal returns when all metaservers are in sync again. With `long_ones`,
// some freezes last up to a minute, and the fault "etcd-away" lasts over two minutes.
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
  std::function<void()> undo_;  // ends the current fault; Heal calls it before it restarts the dead processes
};

}  // namespace shoal::test
