// Simulates three metaservers, etcd and clients in virtual time, injects faults, and checks the invariants of the
// replication protocol.
#pragma once

#include <cstdint>
#include <string>

#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// The parameters of one simulation.
struct Plan {
  uint64_t seed = 1;
  int seconds = 60;
  Rule left_out = Rule::kNone;
  // Injects a bug: clients count a cache lease from the answer instead of the request, and so use it for too long.
  bool caches_from_answer = false;
  bool bad_disks = false;  // inject disk faults, one at a time: blank, rolled back, failing or damaged
  bool trace = false;      // print each event to stdout
};

// The result and statistics of one simulation.
struct Outcome {
  std::string broken;  // the first violated invariant, with its time; empty if there was none
  uint64_t answers = 0;
  uint64_t take_overs = 0;
  uint64_t faults = 0;
  uint64_t copies = 0;            // times that a metaserver began to copy another's database
  uint64_t lost_histories = 0;    // times that power cuts lost committed log entries
  uint64_t appointments = 0;      // times that a metaserver that was not in sync was made primary
  uint64_t objections = 0;        // times that `standby force` would have refused a metaserver
  BootTime longest_standstill{};  // longest time without a successful change; measured only with one fault at a time
};

// Runs one simulation. If the seed is divisible by three or `bad_disks` is set, faults come one at a time: then no
// committed change may be lost, and changes must resume within 7 s. Otherwise faults may overlap.
Outcome Simulate(const Plan& plan);

}  // namespace shoal::meta::standby
