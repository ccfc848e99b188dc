// Prober: tests the links from this process to some chunkservers.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/proto/control.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

// One failed probe may be a pause of either machine. So many in a row are a broken link.
inline constexpr uint32_t kFailedProbes = 2;
// The most that is reported of the probe of a disk that completes many requests, unless the probe hangs.
inline constexpr Duration kBusyProbe = 900ms;

// Once a second, on a connection of its own, each target gets a small message and then one that is larger than any
// packet, and sends both back. A probe whose bytes move but do not arrive in time is slow; it has not failed. Lives on
// `loop`; its owner calls Stop. No errors.
class Prober {
 public:
  using Targets = google::protobuf::RepeatedPtrField<pb::ProbeTarget>;

  Prober(EventLoop& loop, RpcContext& context) : loop_(loop), context_(context), tasks_(loop) {}

  // Begins to probe the target, or goes on.
  void Add(const pb::ProbeTarget& target);
  void Remove(const std::string& address);  // of one without a uuid
  // Adds these, and removes all others.
  void SetTargets(const Targets& targets);
  // Of the targets whose first probe has ended; those without a uuid by their addresses.
  std::map<std::string, pb::ProbeReport> Reports() const;
  // Returns when nothing runs any more. Later targets are ignored.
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
