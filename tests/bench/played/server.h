// PlayedServer: a simulated chunkserver for benchmarks. It speaks the real protocol with the metaserver, but stores no
// data, so it carries out the metaserver's orders without any I/O.
#pragma once

#include <functional>

#include "common/base/clock.h"
#include "common/cluster/metaservers.h"
#include "tests/bench/played/replicas.h"

namespace shoal::played {

// One simulated chunkserver. It runs on `loop`, and must live until the process ends.
class PlayedServer {
 public:
  // The settings that all simulated chunkservers share.
  struct Settings {
    MadeUpLayout layout;
    uint32_t disks = 0;
    ClusterKey key;
    std::vector<Address> meta;
  };
  // Returns the simulated chunkserver with that address, or null.
  using FindPeer = std::function<const PlayedServer*(const std::string& address)>;

  // Starts listening on a free loopback port. Must not be called on the thread of `loop`.
  PlayedServer(EventLoop& loop, const Settings& settings, uint32_t number, FindPeer find_peer);
  // Closes the server's connections and stops listening, as kill -9 would. Must not be called on the loop's thread.
  void Kill();

  // Registers with the metaserver and sends heartbeats, reconnecting after errors, until Kill is called.
  Task<void> Run();
  void FailDisk(uint32_t disk) { replicas_.FailDisk(disk); }
  void Write(ChunkId chunk, InstanceId instance, uint32_t version);

  const std::string& address() const { return address_; }
  bool killed() const { return killed_; }
  bool serves() const { return !killed_ && Now() < lease_end_; }
  // Returns true if, since this server last registered, the metaserver has compared its records with the server's
  // replicas up to the last chunk.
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
  // Whether a write or a registration has happened since TellMarks last reported the disks' write counters.
  bool written_ = false;
  bool compared_ = false, killed_ = false;
};

}  // namespace shoal::played
