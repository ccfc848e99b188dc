// TurnMeter: measures how long single iterations of an event loop block its other work.
#pragma once

#include <atomic>
#include <chrono>
#include <string>

#include "common/base/metrics.h"

namespace shoal {

// Measures the processor time of each turn of an event loop: all that it runs between two polls for events. Reading the
// thread's clock costs a system call, so it is read at most once a millisecond. Turns under 1 ms are therefore not
// recorded, and a longer turn may be charged up to 1 ms of the turns before it. Owned by the loop, and used on its
// thread.
class TurnMeter {
 public:
  using Time = std::chrono::steady_clock::time_point;

  // Adds a meter to `loop`, which must not have started yet. The metrics are PREFIX_long_turn_seconds and
  // PREFIX_longest_turn_seconds. `metrics` must outlive the loop's thread.
  static void Attach(EventLoop& loop, Metrics& metrics, const std::string& prefix);

  explicit TurnMeter(Histogram& long_turns) : long_turns_(long_turns) {}
  void Ended(Time began, Time now) {
    if (now - read_at_ >= kLong) Read(began, now);
  }

 private:
  static constexpr Duration kLong = 1ms;
  void Read(Time began, Time now);

  Histogram& long_turns_;
  Time read_at_{};
  Duration used_{};  // the thread's processor time at read_at_
  std::atomic<Duration> longest_{};
};

}  // namespace shoal
