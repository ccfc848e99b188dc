// ClusterClock: what the metaserver's clock says, without asking.
#pragma once

#include <cstdint>

#include "common/base/clock.h"

namespace shoal::client {

// The times of files follow the metaserver's clock, also those that a client gives by itself (early operations,
// writes). Its answers tell the time of when they were sent. So this is late by the way of the fastest answer, never
// early: what the metaserver does after it has heard of something has a later time, and what is done here after an
// answer, too. Lives on the engine's loop. No errors.
class ClusterClock {
 public:
  // It is this machine's clock.
  void UseOwn(bool own) { own_ = own; }
  bool own() const { return own_; }
  // An answer that came `here` says that it was `told_ns` there.
  void Hear(int64_t told_ns, BootTime here);
  // A time that the metaserver has given to something, which is not long ago or does not count.
  void HearStamp(int64_t given_ns, BootTime here);
  // Nanoseconds since 1970. This machine's clock where nothing was heard.
  int64_t At(BootTime here);

 private:
  static constexpr BootTime kWindow = std::chrono::seconds(15);  // two clocks differ by some 10 us a second
  int64_t Offset() const { return this_window_ > last_window_ ? this_window_ : last_window_; }

  bool own_ = false;
  bool heard_ = false;
  int64_t this_window_ = INT64_MIN, last_window_ = INT64_MIN;  // the highest of (theirs - BootTime)
  BootTime window_end_{0};
  int64_t last_ = 0;  // that was told
};

}  // namespace shoal::client
