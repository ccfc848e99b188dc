// ProbeWatch: has the chunkservers probe each other, and marks those that are impaired.
#pragma once

#include <unordered_map>
#include <vector>

#include "common/cluster/prober.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/registry/impairment.h"
#include "metaserver/registry/registry.h"

namespace shoal::meta {

// Gathers the facts for JudgeServers, and keeps its verdicts in the registry's entries. Each server is probed by a few
// others, and by the metaserver where those are too few or one of them fails. A server that sends no heartbeats is not
// judged: it dies by its lease. Namespace thread; owner: ServerOps. Nothing here is durable.
class ProbeWatch : ChunkContext {
 public:
  ProbeWatch(const ChunkContext& context, RpcContext& rpc);

  // After the registry has it. A new process inherits only a verdict on its network, without probation.
  void Registered(ServerId server, const pb::RegisterRequest& request, bool restarted);
  // Of a registered server: takes in its reports, and tells it what to probe.
  void Heartbeat(const pb::HeartbeatRequest& request, pb::HeartbeatResponse* response);
  // Its large messages would block its heartbeats.
  bool LosesLargePackets(ServerId server) const;

 private:
  // What one server, or the metaserver, has reported last.
  struct Observer {
    std::vector<pb::ProbeReport> reports;
    BootTime heard{0};
    BootTime steady_since{0};  // its heartbeats have had no gap since
    // Earlier probes only show a pause. Gaps that follow each other are no pauses, but a slow link.
    BootTime awake_since{0};
  };
  struct Watched : Observer {
    bool probes = false;  // older versions do not
    std::vector<ServerId> targets;
    ServerFacts facts;
    BootTime disk_slow_since{0};
    bool needs_bulk = false;
    bool own_target = false;  // the metaserver probes it
    Probation probation;
    CrashLoop crashes;
    uint32_t stream = 0;  // the last ProbeTarget.stream
    BootTime stream_asked{0};
    // Found at the start of each judgement, and good only during it.
    ServerEntry* entry = nullptr;
    bool steady = false;    // it is connected, and its heartbeats are on time
    size_t reached_by = 0;  // other chunkservers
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
