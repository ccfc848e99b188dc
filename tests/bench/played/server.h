// PlayedServer: a chunkserver as the metaserver sees it. It has no data, and carries out each order at once.
#pragma once

#include <functional>

#include "common/base/clock.h"
#include "common/cluster/metaservers.h"
#include "tests/bench/played/replicas.h"

namespace shoal::played {

// Lives on `loop`, until the process ends.
class PlayedServer {
 public:
  // Plain values.
  struct Settings {
    MadeUpLayout layout;
    uint32_t disks = 0;
    ClusterKey key;
    std::vector<Address> meta;
  };
  // Gives another played server by its address, or null.
  using FindPeer = std::function<const PlayedServer*(const std::string& address)>;

  // On another thread than the loop's, like Kill.
  PlayedServer(EventLoop& loop, const Settings& settings, uint32_t number, FindPeer find_peer);
  // As kill -9 does.
  void Kill();

  // Registers, and sends heartbeats.
  Task<void> Run();
  void FailDisk(uint32_t disk) { replicas_.FailDisk(disk); }
  void Write(ChunkId chunk, InstanceId instance, uint32_t version);

  const std::string& address() const { return address_; }
  bool killed() const { return killed_; }
  bool serves() const { return !killed_ && Now() < lease_end_; }
  // It has been asked to compare its replicas, up to the last, since it registered.
  bool compared() const { return compared_; }
  const PlayedReplicas& replicas() const { return replicas_; }

 private:
  Task<Status> Register(std::shared_ptr<Connection> connection);
  Task<Status> Heartbeat(std::shared_ptr<Connection> connection);
  void TellMarks(Connection& connection);
  void ReportDisks(google::protobuf::RepeatedPtrField<pb::DiskReport>* disks) const;

  // ---- server_orders.cc ----
  void TakeOrders();
  void AnswerPing(Request request) const;
  void AnswerComparison(Request request);
  Task<void> AnswerBatch(Request request);
  Result<std::string> CarryOut(uint32_t method, const std::string& order);
  Result<pb::FreezeReplicaResponse> Freeze(const pb::FreezeReplicaRequest& order);
  Result<pb::SetVersionResponse> SetVersion(const pb::SetVersionRequest& order);
  Result<pb::ReplicateResponse> Replicate(const pb::ReplicateRequest& order);
  Result<pb::DropReplicaResponse> Drop(const pb::DropReplicaRequest& order);

  EventLoop& loop_;
  const uint32_t number_, disks_;
  const std::string name_;
  const FindPeer find_peer_;
  PlayedReplicas replicas_;
  RpcContext context_;
  Dispatcher dispatcher_;
  RpcServer listener_;
  Metaservers metaservers_;
  TaskGroup tasks_;
  std::string address_;
  uint32_t id_ = 0;
  Duration heartbeat_ = kHeartbeatInterval;
  SteadyTime lease_end_{};
  std::vector<pb::ProbeTarget> probe_targets_;
  uint64_t mark_ = 1;
  bool written_ = false;  // since the marks were last told
  bool compared_ = false, killed_ = false;
};

}  // namespace shoal::played
