// SlowReads: when a read whose bytes only trickle in is tried elsewhere, too.
#pragma once

#include "common/rpc/rpc.h"

namespace shoal::client {

// Either the server's link is slow, or this client's own, which a second request would only load more. One trial tells
// which: if it overtakes the first request, that server is avoided, and otherwise no trial follows for a while. A plain
// value.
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
