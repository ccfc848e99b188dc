// TOP: what goes on in the cluster at this moment, and how it is.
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

// Namespace thread; owner: ChunkService.
class TopOps : ChunkContext {
 public:
  TopOps(const ChunkContext& context, Metrics& metrics, meta::Top& top, Mode& mode, Backups& backups,
         const ClusterBackups& cluster_backups, MetadataScrubber& scrubber, const Stranger& stranger, Census& census,
         AreaWatch& areas, PolicyWatch& policy_watch, StatusOps& status);
  void Register();
  // Called often: measures how fast copies are made again.
  void Tick();

 private:
  Task<Result<TxnId>> Top(CallInfo info, const pb::TopRequest& request, pb::TopResponse& response);
  // What another method says.
  Task<Status> Ask(pb::Method method, google::protobuf::MessageLite* answer);
  Task<Status> FillOverview(pb::Overview* out);
  // What all parts of an overview say of chunks, copies and servers is of the same moment.
  Task<Status> FillState(pb::Overview* out);
  // Of a large cluster: adds the sessions that are among the busiest, or all sessions and disks.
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
  const Stranger& stranger_;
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
  SteadyTime all_reported_ = started_;  // when no live chunkserver last owed its inventory
};

}  // namespace shoal::meta
