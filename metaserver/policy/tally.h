// PolicyTally: counts chunks by what their storage policy still requires, and reports the totals. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "metaserver/policy/judge.h"

namespace shoal::meta {

// Why conversions or moves of chunks are waiting, with a description (`text`) and advice (`next`) for the operator.
struct WaitExplanation {
  WaitReason reason;
  const char *text, *next;
};

// Returns the operator's texts for `reason`. Requires a reason that applies to single chunks (one in kChunkWaits).
WaitExplanation ExplanationOf(WaitReason reason);

// The cluster-wide state of policy work: why all conversions or all moves wait, if they do, and how fast they run.
struct PolicyOutlook {
  std::optional<WaitExplanation> conversions, moves;
  double convert_speed = 1, move_speed = 1;  // the speeds of conversions and of moves, in bytes per second and server
  std::string last_error;
};

// Totals of chunks and bytes by Verdict, which says what a chunk's storage policy still requires.
class PolicyTally {
 public:
  void Add(const Verdict& verdict) { Change(verdict, 1); }
  void Remove(const Verdict& verdict) { Change(verdict, -1); }
  int64_t to_convert() const { return convert_.chunks; }
  int64_t to_move() const { return move_.chunks; }
  bool WaitsFor(WaitReason reason) const { return waits_[reason].chunks > 0; }
  // Returns why chunks on servers that are being drained cannot be converted, or "" if the drain is not blocked. See
  // Balancer::NoteBlocked.
  std::string WhyDrainsWait() const;
  // Fills `out` with the chunk counts, the reasons for waiting, and the estimated time left.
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
