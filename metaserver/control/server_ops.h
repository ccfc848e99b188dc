// Handles the chunkservers' requests REGISTER, HEARTBEAT, REPORT_BAD_REPLICA and MARKS.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/control/probe_watch.h"
#include "metaserver/db/options.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/turnstile.h"

namespace shoal::pb {
class DiskMark;
class MarksRequest;
class MarksResponse;
}  // namespace shoal::pb

namespace shoal::meta {

class BadReplicas;
class DropSender;
class Inventory;
class Top;

// Handles chunkservers' registrations, heartbeats and reports about their replicas and disks. Namespace thread; owner:
// ChunkService.
class ServerOps : ChunkContext {
 public:
  ServerOps(const ChunkContext& context, bool& unwitnessed, RpcContext& rpc, Top& top, Recovery& recovery,
            BadReplicas& bad, DropSender& drops, Inventory& inventory)
      : ChunkContext(context),
        unwitnessed_(unwitnessed),
        rpc_(rpc),
        top_(top),
        recovery_(recovery),
        bad_(bad),
        drops_(drops),
        inventory_(inventory) {}
  void Register();
  // Loads the recorded chunkservers from the database into the registry.
  Task<Status> Start();
  // Ends the wait for a first registration (FileSystem::unwitnessed) if the operator has removed all chunkservers.
  void Tick();

 private:
  Task<Result<TxnId>> RegisterServer(CallInfo info, const pb::RegisterRequest& request, pb::RegisterResponse& response);
  Task<Result<TxnId>> Heartbeat(CallInfo info, const pb::HeartbeatRequest& request, pb::HeartbeatResponse& response);
  Task<Result<TxnId>> BadReplica(CallInfo info, const pb::ReportBadReplicaRequest& request,
                                 pb::ReportBadReplicaResponse& response);
  Task<Result<TxnId>> Marks(CallInfo info, const pb::MarksRequest& request, pb::MarksResponse& response);
  void HearMark(const pb::DiskMark& disk);
  Status FillKnown(View& view, const pb::MarksRequest& request, pb::MarksResponse* response) const;
  bool AreOthersDue(ServerId server);
  Task<void> PaceMarks();
  void FillOthers(uint64_t behind, pb::MarksResponse* response) const;
  Task<Status> RecoverSuspects(ServerId server, const pb::MarksRequest* request, pb::MarksResponse* response);
  void RecoverLater(const pb::ReplicaReport& replica);
  void RecoverSome();
  Task<void> RecoverOne(ChunkId chunk, RecoveryRequest request);
  uint32_t JitterMs() const;
  // Checks that the chunkserver `uuid` answers a ping at `address`. Fails with kExists if it answers as a different
  // process than `start_id`. A `start_id` of 0 accepts any process.
  Task<Status> ConnectBack(std::string address, std::string uuid, uint64_t start_id);
  void NoteTwin(ServerId server, std::string host);
  Task<void> ConnectBackLater(ServerId server, std::shared_ptr<Connection> connection, std::string address,
                              std::string uuid);
  void NoteReach(ServerId server, const Status& connected);
  Status CheckRegistration(const CallInfo& info, const pb::RegisterRequest& request) const;
  Status CheckName(const pb::RegisterRequest& request) const;
  Task<Status> CheckNoTwin(const pb::RegisterRequest* request, std::string host);
  Status CheckNewest(const pb::RegisterRequest& request) const;
  Task<Result<ServerId>> RecordServer(const pb::RegisterRequest* request, uint64_t* create_floor);

  bool& unwitnessed_;  // that of FileSystem, which only this class changes
  RpcContext& rpc_;
  Top& top_;
  Recovery& recovery_;
  BadReplicas& bad_;
  DropSender& drops_;
  Inventory& inventory_;
  ProbeWatch probes_{*this, rpc_};

  std::set<std::string> registering_;
  Turnstile registrations_{background_, 8};
  // The queue of chunks to recover because a replica may have lost writes or be an old copy. Servers repeat their
  // reports until the chunk is recovered.
  std::deque<ChunkId> in_doubt_;
  std::map<ChunkId, RecoveryRequest> recovering_;  // the requests of queued and running recoveries
  size_t recovering_now_ = 0;
  // The highest reported write counter of each data directory, by directory id. A lower one reveals an old copy.
  std::map<uint64_t, uint64_t> marks_;
  // When each server was last sent the write counters of other servers' data directories.
  std::map<ServerId, SteadyTime> told_others_;
  SteadyTime next_marks_{};  // when the latest reply to a MARKS report is due; spaces out those replies
};

}  // namespace shoal::meta
