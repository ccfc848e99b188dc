// The TOP request: reports the cluster's current activity and its health.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/scheduler/estimate.h"
#include "metaserver/survey/census.h"
#include "metaserver/survey/crash_watch.h"
#include "metaserver/survey/heal_watch.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class AreaWatch;
class Backups;
class ClusterBackups;
class MetadataScrubber;
class Mode;
class PolicyWatch;
class StatusOps;
class Top;

// Handles TOP requests, and updates the cluster-wide gauges. Namespace thread; owner: ChunkService.
class TopOps : ChunkContext {
 public:
  TopOps(const ChunkContext& context, Metrics& metrics, meta::Top& top, Mode& mode, Backups& backups,
         const ClusterBackups& cluster_backups, MetadataScrubber& scrubber, const FileSystem& served, Census& census,
         AreaWatch& areas, PolicyWatch& policy_watch, StatusOps& status);
  void Register();
  // Samples the progress of repairs, and updates the gauges once a second. Call often.
  void Tick();

 private:
  Task<Result<TxnId>> Top(CallInfo info, const pb::TopRequest& request, pb::TopResponse& response);
  // Runs the RPC `method` in this process with an empty request, and parses its reply into `answer`.
  Task<Status> Ask(pb::Method method, google::protobuf::MessageLite* answer);
  Task<Status> FillOverview(pb::Overview* out);
  // Fills `out->status()`. Tries again, a few times, if a server goes down or returns meanwhile, so that the chunk
  // counts and the server list describe the same moment.
  Task<Status> FillState(pb::Overview* out);
  // The status of a large cluster omits sessions and most disks. AddBusySessions adds just the busiest sessions, and
  // AddLeftOut adds all sessions and disks.
  void AddBusySessions(pb::TopResponse* out) const;
  Task<void> AddLeftOut(pb::ClusterStatusResponse* out);
  bool AreReportsDue() const;
  Task<void> WaitForServers();
  void SetGauges();
  Amount Made() const;
  void FillRecovery(pb::Progress* out) const;

  meta::Top& top_;
  Mode& mode_;
  Backups& backups_;
  const ClusterBackups& cluster_backups_;
  MetadataScrubber& scrubber_;
  const FileSystem& served_;
  Census& census_;
  AreaWatch& areas_;
  PolicyWatch& policy_watch_;
  StatusOps& status_;

  RepairProgress repair_progress_;
  HealWatch heal_{*this};
  CrashWatch crashes_;
  SteadyTime gauges_set_{};
  Gauge &live_, &suspect_, &dead_, &repair_, &lost_, &writable_, &capacity_, &used_, &inodes_, &file_bytes_, &chunks_;
  Gauge &filled_, &loss_known_;
  SteadyTime all_reported_ = started_;  // the last time at which every live chunkserver had reported its replicas
};

}  // namespace shoal::meta
