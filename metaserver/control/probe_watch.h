// ProbeWatch: has the chunkservers probe each other, and flags those that run but that others can't use.
#pragma once

#include <unordered_map>
#include <vector>

#include "common/cluster/prober.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/registry/impairment.h"
#include "metaserver/registry/registry.h"

namespace shoal::meta {

// Collects probe results for JudgeServers, which decides whether a running chunkserver is unusable, and stores the
// verdicts in the registry. Each server is probed by a few others, and also by the metaserver if too few of them reach
// it. A server that sends no heartbeats is not judged: it is declared dead when its lease expires. Namespace thread;
// owner: ServerOps. Nothing here is durable.
class ProbeWatch : ChunkContext {
 public:
  ProbeWatch(const ChunkContext& context, RpcContext& rpc);

  // Starts watching a chunkserver; call after the registry has recorded its registration. If its process has restarted,
  // a slow-disk verdict is dropped, and a network verdict ends as soon as probes succeed, without the usual probation
  // period.
  void Registered(ServerId server, const pb::RegisterRequest& request, bool restarted);
  // Stores the probe results in a registered server's heartbeat, and puts its next probe targets in `response`.
  void Heartbeat(const pb::HeartbeatRequest& request, pb::HeartbeatResponse* response);
  // Returns whether the server's network loses large packets, so that large messages would block its heartbeats.
  bool LosesLargePackets(ServerId server) const;

 private:
  // The latest probe results from one chunkserver, or from the metaserver.
  struct Observer {
    std::vector<pb::ProbeReport> reports;
    BootTime heard{0};
    BootTime steady_since{0};  // the time since which its heartbeats have had no gap
    // When this observer resumed after a pause. Probes from before then reflect only that pause. Repeated heartbeat
    // gaps count as a slow link, not as pauses.
    BootTime awake_since{0};
  };
  struct Watched : Observer {
    std::vector<ServerId> targets;
    ServerFacts facts;
    BootTime disk_slow_since{0};
    bool needs_bulk = false;
    bool own_target = false;  // the metaserver probes it
    Probation probation;
    CrashLoop crashes;
    uint32_t stream = 0;  // incremented to ask the probing servers for one long test transfer to this server
    BootTime stream_asked{0};
    // These fields are set at the start of each Judge call, and are valid only during it.
    ServerEntry* entry = nullptr;
    bool steady = false;    // it is connected, and its heartbeats are on time
    size_t reached_by = 0;  // the number of other chunkservers that reach it
  };

  Task<void> Run();
  void HearDisks(const pb::HeartbeatRequest& request, Watched* watched) const;
  void LookUpServers();
  void AddLinks(ServerId from, const Observer& observer, std::vector<LinkFacts>* links);
  void Judge();
  void Apply(Watched& watched, ServerVerdict verdict);
  void NoteBrokenLinks(std::span<const LinkFacts> links);
  void AssignTargets(std::span<const LinkFacts> links);
  void AssignOwnTargets(std::span<Watched* const> ring);
  void AddTarget(ServerId server, Prober::Targets* targets) const;

  Prober prober_;
  Observer own_;
  std::unordered_map<ServerId, Watched> watched_;
  bool running_ = false;
  bool probe_disks_ = false;
};

}  // namespace shoal::meta
