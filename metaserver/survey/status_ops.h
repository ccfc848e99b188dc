// What people and their tools ask: CLUSTER_STATUS, LIST_SERVERS, STAT_PATH, STAT_FS, and SYNC_ALL.
#pragma once

#include "common/proto/control.pb.h"
#include "common/proto/meta.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/survey/census.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class Recovery;

// Methods that tell of the cluster. Namespace thread; owner: ChunkService.
class StatusOps : ChunkContext {
 public:
  StatusOps(const ChunkContext& context, RpcContext& rpc, Recovery& recovery, Census& census)
      : ChunkContext(context), rpc_(rpc), recovery_(recovery), census_(census) {}
  void Register();
  // The chunkservers' part of SYNC_ALL.
  Task<Status> SyncServers(SteadyTime deadline);
  // The two parts of CLUSTER_STATUS. The lists of a large cluster leave disks and sessions out.
  Task<Status> FillTotals(pb::ClusterStatusResponse& response);
  void FillLists(pb::ClusterStatusResponse* out) const;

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
  void FillPolicy(const PolicyTable& policies, const pb::InodeRecord& inode, pb::StatPathResponse* response) const;
  void FillBrokenPaths(pb::ClusterStatusResponse* out) const;

  RpcContext& rpc_;
  Recovery& recovery_;
  Census& census_;
};

}  // namespace shoal::meta
