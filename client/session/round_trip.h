// RoundTrip: estimates the network round-trip time to the metaserver.
#pragma once

#include <algorithm>
#include <utility>

#include "common/base/clock.h"

namespace shoal::client {

// Estimates the round-trip time as that of the fastest reply in the last 15 to 30 seconds, since slower replies include
// other waits. Used on the engine's event loop.
class RoundTrip {
 public:
  // Records a reply that arrived at time `here`, `took` after its request was sent.
  void Hear(BootTime took, BootTime here) {
    if (here >= window_end_) {
      last_window_ = std::exchange(this_window_, BootTime::max());
      window_end_ = here + kWindow;
    }
    this_window_ = std::min(this_window_, took);
    answers_ = std::min(answers_ + 1, kFew);
  }
  // Returns the estimated round-trip time, or 0 until there have been three replies, since a single one may be slow by
  // chance.
  BootTime shortest() const { return answers_ < kFew ? BootTime(0) : std::min(this_window_, last_window_); }

 private:
  static constexpr BootTime kWindow = std::chrono::seconds(15);
  static constexpr int kFew = 3;

  BootTime this_window_ = BootTime::max(), last_window_ = BootTime::max();
  BootTime window_end_{0};
  int answers_ = 0;
};

}  // namespace shoal::client
