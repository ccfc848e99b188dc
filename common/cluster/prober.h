// Prober: tests the links from this process to some chunkservers.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/proto/control.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

// This many consecutive failed probes mean a broken link. A single failure may just be a pause of either machine.
inline constexpr uint32_t kFailedProbes = 2;
// A chunkserver reports how long test writes to its disks take. If a disk is busy completing many requests, the time is
// capped at this value unless the write hangs. The metaserver takes a time this long to mean that the disk is loaded.
inline constexpr Duration kBusyProbe = 900ms;

// Probes the network links to chunkservers. Once a second, or less often on a slow link, each target gets a small
// message and then one larger than any packet, on a connection of its own, and echoes both. A probe that times out
// while its bytes still move counts as slow, not as failed. Lives on `loop`; its owner must call Stop.
class Prober {
 public:
  using Targets = google::protobuf::RepeatedPtrField<pb::ProbeTarget>;

  Prober(EventLoop& loop, RpcContext& context) : loop_(loop), context_(context), tasks_(loop) {}

  // Starts probing `target`, or updates its settings if it is being probed already.
  void Add(const pb::ProbeTarget& target);
  // Stops probing the target at `address`. Works only for a target that was added without a uuid.
  void Remove(const std::string& address);
  // Starts probing `targets`, and stops probing all others.
  void SetTargets(const Targets& targets);
  // Returns a report for each target whose first probe has ended. The key is the address, followed by a space and the
  // uuid if the target has one.
  std::map<std::string, pb::ProbeReport> Reports() const;
  // Stops all probes and waits for them to end. Targets added later are ignored.
  Task<void> Stop();

 private:
  class Link;

  EventLoop& loop_;
  RpcContext& context_;
  std::map<std::string, std::shared_ptr<Link>> links_;  // by address and uuid
  TaskGroup tasks_;
  bool stopped_ = false;
};

}  // namespace shoal
