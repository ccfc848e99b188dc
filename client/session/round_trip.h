// RoundTrip: how far away the metaserver is.
#pragma once

#include <algorithm>
#include <utility>

#include "common/base/clock.h"

namespace shoal::client {

// The way there and back takes as long as the fastest answer of the last 15 to 30 seconds: the others had to wait for
// something, too. Lives on the engine's loop. No errors.
class RoundTrip {
 public:
  // An answer came `here`, so long after its request.
  void Hear(BootTime took, BootTime here) {
    if (here >= window_end_) {
      last_window_ = std::exchange(this_window_, BootTime::max());
      window_end_ = here + kWindow;
    }
    this_window_ = std::min(this_window_, took);
    answers_ = std::min(answers_ + 1, kFew);
  }
  // 0 while that rests on a few answers only: one may be late for any reason.
  BootTime shortest() const { return answers_ < kFew ? BootTime(0) : std::min(this_window_, last_window_); }

 private:
  static constexpr BootTime kWindow = std::chrono::seconds(15);
  static constexpr int kFew = 3;

  BootTime this_window_ = BootTime::max(), last_window_ = BootTime::max();
  BootTime window_end_{0};
  int answers_ = 0;
};

}  // namespace shoal::client
