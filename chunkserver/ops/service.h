// Service: the requests that a chunkserver answers, on one loop. One file for each of them.
#pragma once

#include <fmt/format.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/ops/completion.h"
#include "chunkserver/ops/node.h"
#include "chunkserver/ops/origin.h"
#include "chunkserver/ops/read_backlog.h"
#include "chunkserver/ops/sync_barrier.h"
#include "common/base/event_loop.h"
#include "common/base/function_ref.h"
#include "common/proto/check.pb.h"
#include "common/proto/chunk.pb.h"
#include "common/proto/control.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

struct BuildPool;

// Connections to other chunkservers, one for each address and lane, made when first needed. A lane is the number of
// chain members that come after the receiver: requests of one lane only ever wait for those of the next lower one, so
// that servers that forward to each other can't stop each other, however full the connections are. On one loop.
class Peers {
 public:
  // `unreached` hears what becomes of each try.
  Peers(EventLoop& loop, RpcContext& context, Unreached& unreached)
      : loop_(loop), context_(context), unreached_(unreached) {}
  // kUnavailable at once while the other end is known to be down.
  Task<Result<std::shared_ptr<Connection>>> Get(std::string address, int lane, Duration timeout);
  // The live connection or null.
  std::shared_ptr<Connection> current(const std::string& address, int lane);
  // Calls to these servers fail at once, those under way included.
  void SetLeftOut(std::set<std::string> addresses);
  void Close();

 private:
  EventLoop& loop_;
  RpcContext& context_;
  Unreached& unreached_;
  std::set<std::string> left_out_;
  std::map<std::pair<std::string, int>, std::unique_ptr<Channel>> channels_;
};

// Answers requests of the connections of one loop; everything runs there, disk work excepted. Owner: the server. Every
// request is answered, with an error of the table in result.h where it can't be done.
class Service {
 public:
  Service(EventLoop& loop, Node& node);

  // Makes the dispatcher hand the requests of each service's loop to it. The services outlive the dispatcher's use.
  static void Register(Dispatcher& dispatcher, std::vector<Service*> services);

  // On the loop: refuses new requests, ends the connections to peers, waits for the requests in work.
  Task<void> Stop();
  // On the loop: orders of a new connection have numbers of their own.
  void ForgetOrders() { orders_.clear(); }
  // On the loop: tries to connect to the servers that could not be reached.
  void TryUnreached();
  // On the loop: see Peers.
  void SetLeftOut(std::set<std::string> addresses) { peers_.SetLeftOut(std::move(addresses)); }

  EventLoop& loop() { return loop_; }

 private:
  // What a request expects a file to hold.
  struct Content {
    ChunkVersion version{};  // zero: any
    uint32_t part = 0;
    bool in_doubt_too = false;  // of a table
  };
  // The answer to an order, kept for a repetition of it.
  struct OrderState {
    explicit OrderState(EventLoop& loop) : waiting(loop) {}
    bool done = false;
    Result<std::string> answer;
    WaitList waiting;
  };
  struct Outbox;
  using OrderKey = std::pair<int, std::array<uint64_t, 3>>;  // method; order, chunk, instance

  Task<void> Guard(Task<void> work);
  Task<void> TryPeer(std::string address);

  Task<void> WriteChunk(Request request);
  Task<void> ReadChunk(Request request);
  Task<void> SyncChunk(Request request);
  Task<void> VerifyChunk(Request request);
  Task<void> ReadTable(Request request);
  Task<void> SyncReplicas(Request request);
  Task<void> ScrubReplica(Request request);
  Task<void> ComparePage(Request request);
  Task<void> Build(Request request);
  Task<void> Backup(Request request);

  Task<void> Order(Request request);
  Task<void> Orders(Request request);
  Task<void> ObeyInBatch(pb::OrdersRequest::Order order, std::shared_ptr<SyncBarrier> barrier,
                         std::shared_ptr<Outbox> outbox);
  // From a serialized request to its serialized response. `barrier`, here and below: of the order's batch, or null.
  Task<Result<std::string>> Obey(uint32_t method, std::string bytes, SyncBarrier* barrier);
  template <typename Message, typename Response>
  Task<Result<std::string>> Once(pb::Method method, std::string bytes, SyncBarrier* barrier,
                                 Task<Result<Response>> (Service::*work)(const Message&, SyncBarrier*));
  Task<Result<pb::FreezeReplicaResponse>> FreezeReplica(const pb::FreezeReplicaRequest& message, SyncBarrier*);
  Task<Result<pb::SetVersionResponse>> SetVersion(const pb::SetVersionRequest& message, SyncBarrier* barrier);
  Task<Result<pb::DropReplicaResponse>> DropReplica(const pb::DropReplicaRequest& message, SyncBarrier*);
  Task<Result<pb::ReplicateResponse>> Replicate(const pb::ReplicateRequest& message, SyncBarrier* barrier);

  // Parts of the above.
  // The replica that a client's request names, if the client has a pass for the chunk. `reads`: for its bytes, too.
  template <typename Named>
  Status FindFor(const Request& request, const Named& named, bool reads, std::shared_ptr<Replica>* replica) {
    const ChunkId chunk(named.chunk());
    TRY(node_.passes.Check(*request.connection(), chunk, ChunkVersion(named.version()), named.pass(), reads));
    *replica = node_.store->Find(chunk, InstanceId(named.instance()));
    if (*replica) return {};
    return Fail(ErrorCode::kNoReplica, fmt::format("this server has no replica of chunk {:016x}", named.chunk()));
  }
  Result<std::shared_ptr<Replica>> TargetOf(const pb::WriteChunkRequest& message, size_t bytes, const Requester& who);
  Task<Result<WriteOperation>> Receive(const Request* request, pb::WriteChunkRequest* message);
  Task<Result<Buffer>> FetchSource(pb::WriteSource source, uint32_t length, Requester who);
  Task<Status> TakeSource(pb::WriteChunkRequest* message, Buffer* payload, Requester who);
  Status CheckCanWrite(const Disk& disk, const pb::WriteChunkRequest& message, size_t bytes, const Requester& who);
  // `who`, here and below: in whose turn the disk works.
  Task<Status> EnsureLoaded(std::shared_ptr<Replica> replica, Requester who = Requester());
  struct LocalWrite;
  Status AdmitWrite(LocalWrite& local, const WriteTicket& ticket, WriteOperation& operation, bool sync);
  Task<Status> FinishLocal(LocalWrite& local, SteadyTime deadline, bool sync);
  Result<std::shared_ptr<ReplicaFile>> FileFor(Replica& replica, Content content);
  Task<Result<std::shared_ptr<ReplicaFile>>> OpenFor(std::shared_ptr<Replica> replica, Content content,
                                                     Requester who = Requester());
  // `verify`: what does not match its checksum is an error. `certain`: so is what may be old.
  Task<Result<ReadBlocks>> ReadBlocksOf(std::shared_ptr<Replica> replica, Content content, uint32_t offset,
                                        uint32_t length, bool verify, bool certain,
                                        DiskQueue::Priority priority = DiskQueue::Priority::kClient,
                                        Requester who = Requester());
  Task<Status> ScrubAll(std::shared_ptr<Replica> replica, const pb::ScrubReplicaRequest& message,
                        pb::ScrubReplicaResponse* response);
  Task<Status> SyncOne(std::shared_ptr<Replica> replica, Requester who = Requester());
  Task<void> WaitIdle(std::shared_ptr<Replica> replica);
  Task<Result<bool>> Settle(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                            const pb::SetVersionRequest& message);
  Task<Status> Heal(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                    const pb::SetVersionRequest& message, pb::SetVersionResponse* response);
  Task<Status> Level(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                     const pb::SetVersionRequest& message, bool verify_own, pb::SetVersionResponse* response,
                     bool* whole);
  Task<Status> Prepare(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                       const pb::SetVersionRequest& message, pb::SetVersionResponse* response, bool* whole);
  Task<Status> RaiseVersion(std::shared_ptr<Replica> replica, const pb::SetVersionRequest& message,
                            pb::SetVersionResponse* response, SyncBarrier* barrier);
  Task<Result<pb::ReplicateResponse>> MakeCopy(const pb::ReplicateRequest& message, SyncBarrier* barrier);
  // `asked`: the error with which the first source has failed CopyThroughMemory. Its table is then not asked for again.
  Task<Result<pb::ReplicateResponse>> CopyThroughFile(const pb::ReplicateRequest& message, Disk* disk,
                                                      const bool* unwanted, const Status& asked);
  Task<Result<pb::ReplicateResponse>> CopyThroughMemory(const pb::ReplicateRequest& message, Disk* disk,
                                                        const bool* unwanted, SyncBarrier* barrier, Status* asked);
  friend struct OwnSource;
  // Fills in all of the response but `blocks`.
  Task<Result<std::vector<uint64_t>>> ReadTableOf(std::shared_ptr<Replica> replica, Content content,
                                                  pb::ReadTableResponse& response, Requester who = Requester(),
                                                  uint32_t first = 0, uint32_t count = 0);
  Task<Status> FillCopy(const pb::ReplicateRequest& message, std::shared_ptr<Replica> copy, const Status& asked,
                        pb::ReplicateResponse* done);
  Task<Result<pb::BuildResponse>> BuildFor(const Request& request);
  Task<Result<pb::BuildResponse>> BuildNew(const pb::BuildRequest& message, FunctionRef<Status()> wanted);
  Task<Result<pb::BuildResponse>> BuiltBefore(std::shared_ptr<Replica> replica, const pb::BuildRequest& message);

  EventLoop& loop_;
  Node& node_;
  Peers peers_;
  ReadBacklog backlog_;
  WorkQueue listings_{"inventory", 1, 1, Duration{0}};  // heartbeats do not wait for them
  TaskGroup tasks_;
  bool stopping_ = false;
  std::set<std::string> trying_;  // TryUnreached
  std::map<OrderKey, std::shared_ptr<OrderState>> orders_;
  size_t forget_orders_at_ = 0;                             // a size of orders_
  std::shared_ptr<Outbox> outbox_;                          // of the connection that has sent the last batch
  std::map<std::pair<ChunkId, InstanceId>, bool> copying_;  // replicas being made; true: not wanted any more
  std::shared_ptr<BuildPool> build_pool_;                   // from the first BUILD on
};

// Runs the writes of the replica's order that are ready; on a thread of its disk. `applying` is set before this is
// queued.
void ApplyWrites(ReplicaStore& store, std::shared_ptr<Replica> replica);

}  // namespace shoal
