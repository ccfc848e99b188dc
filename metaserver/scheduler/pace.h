// Paces background transfers so that clients do not notice them. Reads no clock: callers pass in the time.
#pragma once

#include <cstddef>
#include <cstdint>

#include "common/base/event_loop.h"

namespace shoal {

// The client requests that a server has answered since it started.
struct ClientWork {
  uint64_t calls = 0;
  uint64_t ns = 0;  // the total time from arrival to answer, over all calls
  Duration at{};    // when these totals were read, on any monotonic clock; 0: assume a second has passed
};

// Estimates, from client latencies, how much of one server background transfers may use. The owner calls Look about
// once a second.
class Share {
 public:
  static constexpr double kLeast = 1.0 / 16;
  // The fraction of a busy server's time that transfers get. Its clients keep the rest, whatever the hardware.
  static constexpr double kWhileBusy = 0.2;

  // Updates the estimate from the server's latest totals. `moving` says whether transfers have run since the last call;
  // the latency without transfers is the baseline.
  void Look(const ClientWork& work, bool moving, size_t disks = 1);
  // Returns the fraction of a user-set rate that transfers may use. From the second Look in a row that finds client
  // latency far above its baseline, each halves this, down to kLeast. Any Look that finds normal latency adds 0.2, up
  // to 1.
  double value() const { return value_; }
  // Returns the fraction of the server's time that transfers may use if no rate is set. It falls toward kWhileBusy as
  // clients keep the disks busy, or lose more than 30% of their speed to transfers. Never above value().
  double spare() const { return spare_ < value_ ? spare_ : value_; }
  // Returns the rate of client requests between the last two calls of Look.
  double calls_per_second() const { return calls_per_second_; }

 private:
  ClientWork last_;
  bool started_ = false;
  bool slow_ = false;    // the last Look found client latency far above the baseline
  double calm_ = 0.005;  // baseline latency in seconds: the average of a call while no transfers run
  double value_ = 1, spare_ = 1;
  double calls_per_second_ = 0;
};

// A token bucket of bytes. One transfer may overdraw it; the next then waits until the balance is back to zero.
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
  // Accounts for `seconds` of elapsed time, of which transfers were allowed the fraction `share` and used the fraction
  // `used`.
  void Pass(double seconds, double share, double used);
  bool open() const { return seconds_ >= 0; }

 private:
  double seconds_ = 0;
};

}  // namespace shoal
