// Load counters of processes and of this machine, and the resource utilization between two readings of them.
// Thread-safe. A counter that can't be read is omitted, not reported as an error.
#pragma once

#include <map>

#include "common/proto/methods.pb.h"
#include "tools/cli/bench/verdict.h"

namespace shoal::cli::bench {

// One reading of a process's load counters.
struct ProcessCounters {
  std::string name;  // for display, such as "the mount"
  bool is_metaserver = false;
  pb::ProcessLoad load;  // its list of threads is empty if the process's counters could not be read
};

// One reading of this machine's processor and network counters.
struct MachineCounters {
  // One direction of a network interface whose speed is known: the bytes transferred so far, and its capacity.
  struct Link {
    double bytes = 0, bytes_per_second = 0;
  };
  double busy_ticks = 0, ticks = 0;
  std::map<std::string, Link> links;

  // Reads the counters from `root`/proc and `root`/sys.
  static MachineCounters Read(const std::string& root = "");
};

// Adds to `evidence` how busy the process's busiest thread, processors and disks were between the two readings.
void AddUses(const ProcessCounters& before, const ProcessCounters& after, Evidence& evidence);
// Adds to `evidence` how busy the machine's processors and links were. The readings must be evidence.seconds apart.
void AddUses(const MachineCounters& before, const MachineCounters& after, Evidence& evidence);

}  // namespace shoal::cli::bench
