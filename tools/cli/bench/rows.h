// Runs and times the benchmarks of `shoal bench`. Each is one row of the result table.
#pragma once

#include "tools/cli/bench/scratch.h"
#include "tools/cli/bench/verdict.h"
#include "tools/cli/cluster.h"
#include "tools/cli/progress.h"

namespace shoal::cli::bench {

// The options given to `shoal bench`.
struct Plan {
  uint32_t jobs = 4;
  uint32_t seconds = 8;  // time limit of each benchmark, not counting its final sync
};

// The result of one benchmark.
struct Measured {
  std::string name, title;  // `name` is for --json, `title` for the table
  uint64_t bytes_each = 0;
  Evidence evidence;

  double PerSecond() const { return static_cast<double>(evidence.operations) / evidence.seconds; }
  std::string Rate() const;  // Returns the result as text, such as "310 MiB/s" or "4100/s".
};

// The results of all benchmarks, with caveats to print below them.
struct Report {
  std::vector<Measured> rows;
  std::vector<std::string> notes;
};

// Runs all benchmarks in `scratch`, and leaves their files there, closed. Call on the main thread. Fails with a job's
// I/O error, kNoSpace, kOverloaded if a thread can't be started, or kInterrupted after Ctrl-C.
Result<Report> MeasureRows(const Plan& plan, const Scratch& scratch, const ClientSettings& settings,
                           ProgressLine& progress);

}  // namespace shoal::cli::bench
