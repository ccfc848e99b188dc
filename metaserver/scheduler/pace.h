// Pace: how fast moves may go, so that clients do not notice. Pure: time is handed in.
#pragma once

#include <cstdint>

#include "common/base/event_loop.h"

namespace shoal {

// What clients have waited for, added up since the start of a server. A plain value.
struct ClientWork {
  uint64_t calls = 0;
  uint64_t ns = 0;  // from their arrival to their answer, of all together
};

// Which share of their rate moves get: half with each look that finds clients waiting much longer than in calm times,
// as the one before did, then a fifth more with each that does not. Belongs to whoever looks, once a second.
class Share {
 public:
  static constexpr double kLeast = 1.0 / 16;
  // `moving`: moves went on since the last look. What clients wait without them is what counts as calm.
  void Look(const ClientWork& work, bool moving);
  double value() const { return value_; }

 private:
  ClientWork last_;
  bool started_ = false;
  bool slow_ = false;    // at the last look
  double calm_ = 0.005;  // seconds that a call takes when nothing moves
  double value_ = 1;
};

// A budget of bytes that grows with time. One move may overdraw it; the next one waits until that is paid.
class Budget {
 public:
  using Time = std::chrono::steady_clock::time_point;
  void Grow(Time now, double bytes_per_second);
  bool open() const { return bytes_ >= 0; }
  void Spend(uint64_t bytes) { bytes_ -= static_cast<double>(bytes); }

 private:
  Time at_{};
  double bytes_ = 0;
};

}  // namespace shoal
