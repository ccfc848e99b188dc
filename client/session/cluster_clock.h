// ClusterClock: estimates the metaserver's wall clock without sending it a request.
#pragma once

#include <cstdint>

#include "common/base/clock.h"

namespace shoal::client {

// Estimates the metaserver's clock, for the file times that the client sets itself, in writes and asynchronous
// operations. Replies to OPEN_SESSION and KEEP_ALIVE carry the metaserver's time, so the estimate lags by the transit
// time of the fastest reply, and normally does not run ahead. Timestamps therefore keep causal order between this
// client and the metaserver. Used on the engine's event loop.
class ClusterClock {
 public:
  // Sets whether At returns this machine's wall clock instead of the estimate.
  void UseOwn(bool own) { own_ = own; }
  bool own() const { return own_; }
  // Records that a reply, received at local time `here`, reported the metaserver's time as `told_ns`.
  void Hear(int64_t told_ns, BootTime here);
  // Advances the estimate to `given_ns`, a timestamp that the metaserver assigned. Ignores a timestamp that is behind
  // the estimate, or a second or more ahead of it.
  void HearStamp(int64_t given_ns, BootTime here);
  // Returns the metaserver's estimated time at local time `here`, in nanoseconds since 1970. Returns this machine's
  // wall clock after UseOwn(true), or if the metaserver has not reported its time yet.
  int64_t At(BootTime here);

 private:
  // A sample of the metaserver's clock is dropped after one or two windows of this length, since two machines' clocks
  // drift apart by some 10 us a second.
  static constexpr BootTime kWindow = std::chrono::seconds(15);
  int64_t Offset() const { return this_window_ > last_window_ ? this_window_ : last_window_; }

  bool own_ = false;
  bool heard_ = false;
  // The highest offset (metaserver's time minus BootTime) in the current and the previous window, in nanoseconds.
  int64_t this_window_ = INT64_MIN, last_window_ = INT64_MIN;
  BootTime window_end_{0};
  int64_t last_ = 0;  // the last result of At, which keeps it from stepping back slightly
};

}  // namespace shoal::client
