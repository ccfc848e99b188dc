// Estimates of how long transfers take. Pure: time is handed in.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace shoal::pb {
class Progress;
}

namespace shoal::meta {

// Chunks that are to be copied, or have been. A plain value.
struct Amount {
  uint64_t bytes = 0, chunks = 0;

  Amount& operator+=(const Amount& other) { return *this = {bytes + other.bytes, chunks + other.chunks}; }
  Amount& operator-=(const Amount& other) { return *this = {bytes - other.bytes, chunks - other.chunks}; }
  // In bytes, with some for the messages and seeks of each chunk: large and small files can so be added up.
  double work() const;
  // Messages and seeks are most of that.
  bool IsSmall() const { return 2 * static_cast<double>(bytes) < work(); }
};

// How fast something has gone lately. A plain value.
class Speed {
 public:
  // What is older than about `memory` seconds fades.
  void Add(double done, double seconds, double memory);
  // Per second; none until it has gone on for a while.
  std::optional<double> value() const;
  // The same from the first moment on: good to show, but not for a forecast.
  double rough() const { return seconds_ > 0 ? done_ / seconds_ : 0; }

 private:
  double done_ = 0, seconds_ = 0;
};

// Clients change the share of the time that transfers get. A Speed reflects the shares of its whole memory, but the
// future is more like the present. A plain value.
class ShareTrend {
 public:
  // Along with Speed::Add. `share`, above 0, holds from now on.
  void Add(double share, double seconds, double memory);
  // What the Speed is to be multiplied by.
  double value() const { return seconds_ > 0 ? recent_ * seconds_ / had_ : 1; }

 private:
  double last_ = 0, recent_ = 0;
  double had_ = 0, seconds_ = 0;  // the second weighted as in Speed, the first also by the shares
};

// What is worth remembering for a forecast of `seconds`: a long one must not swing with each pause for clients.
double MemoryFor(double seconds);

// The time until `seconds` of work are done, if it goes on only from the minute `begin` of each day to `end`. `now` is
// a minute within these.
double StretchToHours(double seconds, uint32_t now, uint32_t begin, uint32_t end);

// A repair begins when there is work, and ends when there was none for a while: the queue may be empty for a moment.
// A plain value.
class RepairProgress {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // Called often. `made`: since the process started. `working`: copies are being made, or can be at once.
  void Tick(Time now, const Amount& made, bool working);
  // `missing`: copies that there is something to make of; `waiting`: chunks for which there is nothing.
  void Fill(const Amount& made, uint64_t missing, uint64_t waiting, pb::Progress* out) const;

 private:
  std::optional<uint64_t> before_;  // copies; none: no repair is under way
  Amount made_;
  Time ticked_{}, worked_{};
  Speed copies_, bytes_;
  double stalled_ = 0;  // seconds since the last copy
};

// How long it takes to make the copies of a lost server again.
struct Healing {
  Amount lost{};
  size_t servers = 0, disks = 0;      // that take part
  std::optional<double> disk_rate{};  // measured: the work that each disk read and wrote in a second
  uint64_t copy_rate = 0;             // as the setting; 0: none
  // Measured: small replicas in a second. The metaserver limits them, so more disks would not make more.
  std::optional<double> small_rate{};

  double DiskRate() const;
  bool GoesBySmallRate() const { return small_rate && lost.IsSmall(); }
  bool IsBoundByCopyRate() const;
  double Seconds() const;
};

}  // namespace shoal::meta
