// Counters of processes and of this machine, and the use of resources between two readings. Any thread. No errors: what
// can't be read is left out.
#pragma once

#include <map>

#include "common/proto/methods.pb.h"
#include "tools/cli/bench/verdict.h"

namespace shoal::cli::bench {

// One reading of a process. A plain value.
struct ProcessCounters {
  std::string name;  // "the mount"
  bool is_metaserver = false;
  pb::ProcessLoad load;  // without threads: it told nothing
};

// One reading of this machine. A plain value.
struct MachineCounters {
  // One direction of a network interface that knows its speed.
  struct Link {
    double bytes = 0, bytes_per_second = 0;
  };
  double busy_ticks = 0, ticks = 0;
  std::map<std::string, Link> links;

  // /proc and /sys are below `root`.
  static MachineCounters Read(const std::string& root = "");
};

void AddUses(const ProcessCounters& before, const ProcessCounters& after, Evidence& evidence);
// The readings are evidence.seconds apart.
void AddUses(const MachineCounters& before, const MachineCounters& after, Evidence& evidence);

}  // namespace shoal::cli::bench
