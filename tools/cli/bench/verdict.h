// Decides which resource was the bottleneck in one benchmark of `shoal bench`. No I/O and no errors.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace shoal::cli::bench {

enum class Limit { kLink, kThread, kMetaserver, kProcessors, kDisk, kRoundTrips, kCache, kUnknown };
// Returns the name of `limit` in the --json output, such as "round_trips".
const char* LimitName(Limit limit);

// The utilization of one resource during a benchmark, including use by other programs.
struct Use {
  Limit kind = Limit::kUnknown;
  std::string name;                 // for display, such as "thread net-0 of chunkserver-1"
  double busy = 0;                  // utilization; 1 means fully busy all the time
  double at_work = 0, waiting = 0;  // for a disk: mean number of requests being served (at_work) and queued (waiting)
};

// The measurements of one benchmark, from which Judge finds the bottleneck.
struct Evidence {
  double seconds = 0;
  uint32_t jobs = 1;
  uint64_t operations = 0;
  bool cached = false;  // the mount may have served this benchmark from its cache, without the servers
  // Idle round-trip time in seconds to the servers that this benchmark waits for. 0 if unknown, or if the benchmark
  // does not wait for each request.
  double round_trip = 0;
  std::vector<Use> uses;
  std::vector<std::string> unseen;  // sources whose counters could not be read, such as "the mount"

  double SecondsEach() const { return operations ? seconds * jobs / static_cast<double>(operations) : 0; }
};

// A benchmark's bottleneck, and a text with the figures that show it.
struct Verdict {
  Limit limit = Limit::kUnknown;
  std::string text;
};

// Returns the bottleneck that `evidence` points to, or Limit::kUnknown if it is inconclusive.
Verdict Judge(const Evidence& evidence);

}  // namespace shoal::cli::bench
