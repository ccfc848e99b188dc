// The rows of `shoal bench`, and how they are timed.
#pragma once

#include "tools/cli/bench/scratch.h"
#include "tools/cli/bench/verdict.h"
#include "tools/cli/cluster.h"
#include "tools/cli/progress.h"

namespace shoal::cli::bench {

// What the user has asked for. A plain value.
struct Plan {
  uint32_t jobs = 4;
  uint32_t seconds = 8;  // of a row, without its last sync
};

// One row's result. A plain value.
struct Measured {
  std::string name, title;  // for programs, and for people
  uint64_t bytes_each = 0;
  Evidence evidence;

  double PerSecond() const { return static_cast<double>(evidence.operations) / evidence.seconds; }
  std::string Rate() const;  // "310 MiB/s", "4100/s"
};

// All results, and what else their reader must know. A plain value.
struct Report {
  std::vector<Measured> rows;
  std::vector<std::string> notes;
};

// Leaves files in `scratch`, all closed. Main's thread. Errors: a job's, kNoSpace, and kInterrupted after Ctrl-C.
Result<Report> MeasureRows(const Plan& plan, const Scratch& scratch, const ClientSettings& settings,
                           ProgressLine& progress);

}  // namespace shoal::cli::bench
