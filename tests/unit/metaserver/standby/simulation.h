// Three metaservers, etcd and their clients in simulated time, with faults, and what must always hold.
#pragma once

#include <cstdint>
#include <string>

#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// What is simulated. A plain value.
struct Plan {
  uint64_t seed = 1;
  int seconds = 60;
  Rule left_out = Rule::kNone;
  bool caches_from_answer = false;  // clients count their leases from the answer, not from the request: too long
  bool bad_disks = false;           // blank disks, older copies, failing disks and damage, one at a time
  bool trace = false;               // tell on stdout what happens
};

// What came of it. A plain value.
struct Outcome {
  std::string broken;  // the first thing that must not be, with its time; empty: all was well
  uint64_t answers = 0;
  uint64_t take_overs = 0;
  uint64_t faults = 0;
  uint64_t copies = 0;            // of the state
  uint64_t lost_histories = 0;    // after power cuts of all that had the newest
  uint64_t appointments = 0;      // of a member that was not in sync
  uint64_t objections = 0;        // to forcing a member
  BootTime longest_standstill{};  // without a change, with one fault at a time
};

// Seeds that are divisible by three have one fault at a time: then nothing is ever lost, and somebody soon goes on.
// The others have any number at once.
Outcome Simulate(const Plan& plan);

}  // namespace shoal::meta::standby
