// PolicyTally: the sum of verdicts, and how it is told. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "metaserver/policy/judge.h"

namespace shoal::meta {

// Why a whole kind of work stands still. A plain value.
struct WaitExplanation {
  WaitReason reason;
  const char *text, *next;
};

// `reason`: one for which single chunks can wait.
WaitExplanation ExplanationOf(WaitReason reason);

// What holds for all chunks at one moment. A plain value.
struct PolicyOutlook {
  std::optional<WaitExplanation> conversions, moves;
  double convert_speed = 1, move_speed = 1;  // Verdict::load per second
  std::string last_error;
};

// A plain value.
class PolicyTally {
 public:
  void Add(const Verdict& verdict) { Change(verdict, 1); }
  void Remove(const Verdict& verdict) { Change(verdict, -1); }
  int64_t to_convert() const { return convert_.chunks; }
  int64_t to_move() const { return move_.chunks; }
  bool WaitsFor(WaitReason reason) const { return waits_[reason].chunks > 0; }
  // See Balancer::NoteBlocked.
  std::string WhyDrainsWait() const;
  // The counts, the waits and the time left.
  void Fill(const PolicyOutlook& outlook, pb::PolicyOverview* out) const;

 private:
  struct Sum {
    int64_t chunks = 0, bytes = 0, load = 0, leaving = 0;
  };
  void Change(const Verdict& verdict, int sign);

  Sum hot_, small_, convert_, move_;
  std::array<Sum, pb::PolicyWait::Reason_ARRAYSIZE> waits_{};
  std::map<std::pair<uint32_t, uint32_t>, Sum> shapes_;
  int64_t saved_ = 0;
};

}  // namespace shoal::meta
