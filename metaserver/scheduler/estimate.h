// Estimates of how long transfers take. Pure: the caller supplies the time.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace shoal::pb {
class Progress;
}

namespace shoal::meta {

// A quantity of data to copy, or already copied, in bytes and in chunks.
struct Amount {
  uint64_t bytes = 0, chunks = 0;

  Amount& operator+=(const Amount& other) { return *this = {bytes + other.bytes, chunks + other.chunks}; }
  Amount& operator-=(const Amount& other) { return *this = {bytes - other.bytes, chunks - other.chunks}; }
  // Returns the effort of copying this amount, in bytes: its size plus a fixed charge per chunk for messages and seeks.
  double work() const;
  // Returns whether the per-chunk charge for messages and seeks is more than half of work().
  bool IsSmall() const { return 2 * static_cast<double>(bytes) < work(); }
};

// A recent rate of progress, as an exponentially decaying average.
class Speed {
 public:
  // Records that `done` units took `seconds`. Samples older than about `memory` seconds lose their weight.
  void Add(double done, double seconds, double memory);
  // Returns the rate per second, or nullopt until there is some progress and about two seconds have been measured.
  std::optional<double> value() const;
  // Returns the rate per second even from few samples: good enough to display, but not for a forecast.
  double rough() const { return seconds_ > 0 ? done_ / seconds_ : 0; }

 private:
  double done_ = 0, seconds_ = 0;
};

// Corrects a measured Speed for a forecast. Client load changes the share of time that transfers get. A Speed reflects
// the average share over its whole window, but the recent share predicts the future better.
class ShareTrend {
 public:
  // Call together with Speed::Add. `share`, above 0, is the transfers' share of the time from now on.
  void Add(double share, double seconds, double memory);
  // Returns the factor that corrects a measured Speed for current client load: the share of time that transfers got
  // recently, divided by their average share.
  double value() const { return seconds_ > 0 ? recent_ * seconds_ / had_ : 1; }

 private:
  double last_ = 0, recent_ = 0;
  // Exponentially decaying sums, in seconds: `had_` of the time available to transfers, `seconds_` of all elapsed time.
  double had_ = 0, seconds_ = 0;
};

// Returns the averaging window, in seconds, for a forecast of `seconds`. A long forecast gets a long window, so that it
// does not swing each time transfers pause for clients.
double MemoryFor(double seconds);

// Returns the elapsed seconds needed for `seconds` of work that runs only from minute `begin` to minute `end` of each
// day. Requires `now`, a minute of the day, to be within that window.
double StretchToHours(double seconds, uint32_t now, uint32_t begin, uint32_t end);

// Tracks the progress of the cluster's current repair. A repair begins when there is work, and ends only after some
// seconds without work, because the queue may be empty for a moment.
class RepairProgress {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // Updates the speeds; call it often. `made`: the copies made since the process started. `working`: repairs are
  // running or queued.
  void Tick(Time now, const Amount& made, bool working);
  // Fills `out` with the progress and the time left. `missing`: copies to make for which a source is available.
  // `waiting`: chunks that have no source.
  void Fill(const Amount& made, uint64_t missing, uint64_t waiting, pb::Progress* out) const;

 private:
  // The count of copied chunks when the current repair began; nullopt if no repair is under way.
  std::optional<uint64_t> before_;
  Amount made_;
  Time ticked_{}, worked_{};
  Speed copies_, bytes_;
  double stalled_ = 0;  // seconds since a copy last finished
};

// Estimates how long it takes to re-create the replicas of a lost server.
struct Healing {
  Amount lost{};
  size_t servers = 0, disks = 0;      // how many servers and disks take part in the repair
  std::optional<double> disk_rate{};  // measured bytes per second of one disk, counted as in Amount::work
  uint64_t copy_rate = 0;             // the configured limit per copy, in bytes per second; 0: none
  // The measured number of small replicas copied per second. The metaserver limits this rate, so it does not grow with
  // the number of disks.
  std::optional<double> small_rate{};

  double DiskRate() const;
  bool GoesBySmallRate() const { return small_rate && lost.IsSmall(); }
  bool IsBoundByCopyRate() const;
  double Seconds() const;
};

}  // namespace shoal::meta
