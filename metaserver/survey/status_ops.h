// What people and their tools ask: CLUSTER_STATUS, LIST_SERVERS, STAT_PATH, STAT_FS, and SYNC_ALL.
#pragma once

#include "common/proto/control.pb.h"
#include "common/proto/meta.pb.h"
#include "metaserver/survey/loss_watch.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class Background;
class Chunkservers;
class Recovery;
class Sessions;
struct ChunkMetrics;
struct KnownDamage;

// Methods that tell of the cluster. Namespace thread; owner: ChunkService.
class StatusOps {
 public:
  StatusOps(Background& background, RpcContext& rpc, Driver& driver, Store& store, Commit& commit, Sessions& sessions,
            const Totals& totals, const uint32_t& default_copies, SteadyTime started, Chunkservers& servers,
            const KnownDamage& damage, ChunkMetrics& counters, Recovery& recovery, LossWatch& losses)
      : background_(background),
        rpc_(rpc),
        driver_(driver),
        store_(store),
        commit_(commit),
        sessions_(sessions),
        totals_(totals),
        default_copies_(default_copies),
        started_(started),
        servers_(servers),
        damage_(damage),
        counters_(counters),
        recovery_(recovery),
        losses_(losses) {}
  void Register();
  // The chunkservers' part of SYNC_ALL.
  Task<Status> SyncServers(SteadyTime deadline);

 private:
  Task<Result<TxnId>> ClusterStatus(CallInfo info, const pb::ClusterStatusRequest& request,
                                    pb::ClusterStatusResponse& response);
  Task<Result<TxnId>> ListServers(CallInfo info, const pb::ListServersRequest& request,
                                  pb::ListServersResponse& response);
  Task<Result<TxnId>> SyncAll(CallInfo info, const pb::SyncAllRequest& request, pb::SyncAllResponse& response);
  Status StatFs(View& view, const pb::StatFsRequest& request, pb::StatFsResponse& response);
  Status StatPath(View& view, const pb::StatPathRequest& request, pb::StatPathResponse& response);
  Task<Status> RecoverInDoubt(const pb::SyncReplicasResponse* synced);
  struct ServerSync {
    bool done = false;
    Status status;
  };
  Task<void> SyncServer(ServerId server, SteadyTime deadline, ServerSync* sync);
  void FillServer(const ServerEntry& entry, pb::ServerStatus* out) const;
  void FillPolicy(const PolicyTable& policies, const pb::InodeRecord& inode, pb::StatPathResponse* response) const;
  void FillBrokenPaths(pb::ClusterStatusResponse* out) const;

  Background& background_;
  RpcContext& rpc_;
  Driver& driver_;
  Store& store_;
  Commit& commit_;
  Sessions& sessions_;
  const Totals& totals_;
  const uint32_t& default_copies_;
  const SteadyTime started_;
  Chunkservers& servers_;
  const KnownDamage& damage_;
  ChunkMetrics& counters_;
  Recovery& recovery_;
  LossWatch& losses_;
};

}  // namespace shoal::meta
