// SlowReads: limits how often a read whose bytes only trickle in is also sent to a second server.
#pragma once

#include "common/rpc/rpc.h"

namespace shoal::client {

// Decides when a slow read is also sent to a second server, as a trial. The trial shows whose link is slow. If it
// overtakes the first request within kTrialAfter, the first server is slow, and is avoided. Otherwise this client's own
// link is taken to be slow, and more requests would only add load, so there is no further trial for kResultLasts.
class SlowReads {
 public:
  static constexpr Duration kTrialAfter = 750ms;
  static constexpr Duration kResultLasts = 30s;

  bool BeginTrial(SteadyTime now) {
    if (now < next_trial_) return false;
    next_trial_ = now + kResultLasts;
    return true;
  }
  void TrialWon() { next_trial_ = {}; }

 private:
  SteadyTime next_trial_{};
};

}  // namespace shoal::client
