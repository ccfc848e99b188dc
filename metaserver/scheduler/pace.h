// Pace: how fast transfers may go, so that clients do not notice. Pure: time is handed in.
#pragma once

#include <cstddef>
#include <cstdint>

#include "common/base/event_loop.h"

namespace shoal {

// What clients have waited for, added up since the start of a server. A plain value.
struct ClientWork {
  uint64_t calls = 0;
  uint64_t ns = 0;  // from their arrival to their answer, of all together
  Duration at{};    // when this was so, by any clock; 0: a second after the last
};

// What the clients of one server leave to transfers. Belongs to whoever looks, once a second.
class Share {
 public:
  static constexpr double kLeast = 1.0 / 16;
  // Transfers have so much of the time of a busy server. Its clients keep the rest, whatever the hardware.
  static constexpr double kWhileBusy = 0.2;

  // `moving`: transfers went on since the last look. What clients wait without them is what counts as calm.
  void Look(const ClientWork& work, bool moving, size_t disks = 1);
  // Of a rate that a user has set: half with each look that finds clients waiting much longer than in calm times, as
  // the one before did, then a fifth more with each that does not.
  double value() const { return value_; }
  // Of the server's time, where no rate is set. It falls to kWhileBusy as clients keep the disks busy, or lose more
  // than 0.3 of their calm speed, and is never above `value`.
  double spare() const { return spare_ < value_ ? spare_ : value_; }
  // Between the last two looks.
  double calls_per_second() const { return calls_per_second_; }

 private:
  ClientWork last_;
  bool started_ = false;
  bool slow_ = false;    // at the last look
  double calm_ = 0.005;  // seconds that a call takes when nothing moves
  double value_ = 1, spare_ = 1;
  double calls_per_second_ = 0;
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

// A duty cycle: transfers run at full speed for a share of the time, and leave the rest to clients.
class Duty {
 public:
  // `seconds` have passed, of which transfers may have `share` and have had `used`, both from 0 to 1.
  void Pass(double seconds, double share, double used);
  bool open() const { return seconds_ >= 0; }

 private:
  double seconds_ = 0;
};

}  // namespace shoal
