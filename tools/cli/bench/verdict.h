// What limited a row of `shoal bench`. Plain values and a pure function; no errors.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace shoal::cli::bench {

enum class Limit { kLink, kThread, kMetaserver, kProcessors, kDisk, kRoundTrips, kCache, kUnknown };
// As --json has it: "round_trips".
const char* LimitName(Limit limit);

// How much of one resource was used during a row, by anybody.
struct Use {
  Limit kind = Limit::kUnknown;
  std::string name;                 // "thread net-0 of chunkserver-1"
  double busy = 0;                  // 1: all of it, all the time
  double at_work = 0, waiting = 0;  // of a disk: mean numbers of requests
};

// All that was measured of a row.
struct Evidence {
  double seconds = 0;
  uint32_t jobs = 1;
  uint64_t operations = 0;
  bool cached = false;    // the mount may have answered by itself
  double round_trip = 0;  // seconds, before the first row, to the servers that this row waits for; 0: not known
  std::vector<Use> uses;
  std::vector<std::string> unseen;  // who told nothing: "the mount"

  double SecondsEach() const { return operations ? seconds * jobs / static_cast<double>(operations) : 0; }
};

// The limit, and the figures that show it.
struct Verdict {
  Limit limit = Limit::kUnknown;
  std::string text;
};

// kUnknown unless the evidence points at something.
Verdict Judge(const Evidence& evidence);

}  // namespace shoal::cli::bench
