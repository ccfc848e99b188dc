// Service: the request handlers of a chunkserver, for one event loop. The handlers are defined in the other files of
// this folder.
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

// Connections to other chunkservers, one per address and "lane", opened on first use. A write's lane is the number of
// servers that follow the receiver in its replication chain. So a request waits only for requests in a lower lane, and
// servers that forward to each other can't deadlock, however full the connections are. Use on one event loop.
class Peers {
 public:
  // The result of each connection attempt is recorded in `unreached`.
  Peers(EventLoop& loop, RpcContext& context, Unreached& unreached)
      : loop_(loop), context_(context), unreached_(unreached) {}
  // Returns a connection to `address`, opening one if needed. Fails at once with kUnavailable during the backoff after
  // a failed attempt, or if SetLeftOut has excluded the server.
  Task<Result<std::shared_ptr<Connection>>> Get(std::string address, int lane, Duration timeout);
  // Returns the open connection to `address` for `lane`, or null if there is none.
  std::shared_ptr<Connection> current(const std::string& address, int lane);
  // Sets the chunkservers that the metaserver has excluded from service. Calls to them fail at once, including calls in
  // progress.
  void SetLeftOut(std::set<std::string> addresses);
  void Close();

 private:
  EventLoop& loop_;
  RpcContext& context_;
  Unreached& unreached_;
  std::set<std::string> left_out_;
  std::map<std::pair<std::string, int>, std::unique_ptr<Channel>> channels_;
};

// Answers the requests that arrive on one event loop's connections. Everything except disk work runs on that loop. A
// request that can't be carried out is answered with one of the errors in result.h. Owned by the server.
class Service {
 public:
  Service(EventLoop& loop, Node& node);

  // Registers handlers with `dispatcher` that pass each request to the service on the request's event loop. The
  // services must stay alive while the dispatcher is in use.
  static void Register(Dispatcher& dispatcher, std::vector<Service*> services);

  // Refuses new requests, closes the connections to other chunkservers, and waits for the requests in progress. Call on
  // the loop.
  Task<void> Stop();
  // Forgets the saved answers to the metaserver's orders. Call on the loop after connecting to a metaserver, because
  // order numbers are unique only within a connection.
  void ForgetOrders() { orders_.clear(); }
  // Tries again to connect to the chunkservers that were unreachable. Call on the loop.
  void TryUnreached();
  // Makes calls to these chunkservers fail at once; see Peers::SetLeftOut. Call on the loop.
  void SetLeftOut(std::set<std::string> addresses) { peers_.SetLeftOut(std::move(addresses)); }

  EventLoop& loop() { return loop_; }

 private:
  // What a request expects a replica's file to hold.
  struct Content {
    ChunkVersion version{};  // zero matches any version
    uint32_t part = 0;
    bool in_doubt_too = false;  // read the checksum table even if a crash may have lost writes
    // Of a part, also read blocks whose checksums it has lost. The reader can prove them by those of the chunk's
    // writer.
    bool unproven_too = false;
  };
  // The state and answer of one order from the metaserver, kept in case the order is sent again.
  struct OrderState {
    explicit OrderState(EventLoop& loop) : waiting(loop) {}
    bool done = false;
    Result<std::string> answer;
    WaitList waiting;
  };
  struct Outbox;
  using OrderKey = std::pair<int, std::array<uint64_t, 3>>;  // {method, {order number, chunk, instance}}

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
  // Executes one serialized order of the metaserver, and returns the serialized response. Here and below, `barrier`
  // lets the orders of a batch share disk syncs, and is null for a single order.
  Task<Result<std::string>> Obey(uint32_t method, std::string bytes, SyncBarrier* barrier);
  template <typename Message, typename Response>
  Task<Result<std::string>> Once(pb::Method method, std::string bytes, SyncBarrier* barrier,
                                 Task<Result<Response>> (Service::*work)(const Message&, SyncBarrier*));
  Task<Result<pb::FreezeReplicaResponse>> FreezeReplica(const pb::FreezeReplicaRequest& message, SyncBarrier*);
  Task<Result<pb::SetVersionResponse>> SetVersion(const pb::SetVersionRequest& message, SyncBarrier* barrier);
  Task<Result<pb::DropReplicaResponse>> DropReplica(const pb::DropReplicaRequest& message, SyncBarrier*);
  Task<Result<pb::ReplicateResponse>> Replicate(const pb::ReplicateRequest& message, SyncBarrier* barrier);

  // ---- Helpers of the request handlers ----
  //
  // Checks that the sender has a capability for the chunk in `named`, if it needs one, and finds the replica. `reads`
  // says that the request reads the chunk's content. Returns kNoReplica if this server lacks the replica.
  template <typename Named>
  Status FindFor(const Request& request, const Named& named, bool reads, std::shared_ptr<Replica>* replica) {
    const ChunkId chunk(named.chunk());
    TRY(node_.passes.Check(*request.connection(), chunk, ChunkVersion(named.version()), named.pass(), reads));
    *replica = node_.store->Find(chunk, InstanceId(named.instance()));
    if (*replica) return {};
    return Fail(ErrorCode::kNoReplica, fmt::format("this server has no replica of chunk {:016x}", named.chunk()));
  }
  Task<UseReserve> ReserveFor(const pb::WriteChunkRequest& message, const WriteOperation& operation, Requester who);
  Result<std::shared_ptr<Replica>> TargetOf(const pb::WriteChunkRequest& message, size_t bytes, UseReserve reserve,
                                            const Requester& who);
  Task<Result<WriteOperation>> Receive(const Request* request, pb::WriteChunkRequest* message);
  Task<Result<Buffer>> FetchSource(pb::WriteSource source, uint32_t length, Requester who);
  Task<Status> TakeSource(pb::WriteChunkRequest* message, Buffer* payload, Requester who);
  Status CheckCanWrite(const Disk& disk, const pb::WriteChunkRequest& message, size_t bytes, UseReserve reserve,
                       const Requester& who);
  // Opens the replica's file if needed. Here and below, `who` is the client whose share of disk time pays for the work.
  Task<Status> EnsureLoaded(std::shared_ptr<Replica> replica, Requester who = Requester());
  struct LocalWrite;
  Status AdmitWrite(LocalWrite& local, const WriteTicket& ticket, WriteOperation& operation, bool sync);
  Task<Status> FinishLocal(LocalWrite& local, SteadyTime deadline, bool sync);
  Result<std::shared_ptr<ReplicaFile>> FileFor(Replica& replica, Content content);
  Task<Result<std::shared_ptr<ReplicaFile>>> OpenFor(std::shared_ptr<Replica> replica, Content content,
                                                     Requester who = Requester());
  // Reads whole blocks with their checksums. With `verify`, a block that does not match its checksum is an error. With
  // `certain`, data that may be outdated is an error.
  Task<Result<ReadBlocks>> ReadBlocksOf(std::shared_ptr<Replica> replica, Content content, uint32_t offset,
                                        uint32_t length, bool verify, bool certain,
                                        DiskQueue::Priority priority = DiskQueue::Priority::kClient,
                                        Requester who = Requester());
  Task<Status> ScrubAll(std::shared_ptr<Replica> replica, const pb::ScrubReplicaRequest& message,
                        pb::ScrubReplicaResponse* response);
  Task<Status> SyncOne(std::shared_ptr<Replica> replica, Requester who = Requester());
  Task<void> WaitIdle(std::shared_ptr<Replica> replica);
  Task<Result<bool>> Settle(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                            const pb::SetVersionRequest& message, pb::SetVersionResponse* response);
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
  // Copies a replica by way of a temporary file. If `asked` is an error, the first source has just failed with it in
  // CopyThroughMemory, and is not tried again as the source.
  Task<Result<pb::ReplicateResponse>> CopyThroughFile(const pb::ReplicateRequest& message, Disk* disk,
                                                      const bool* unwanted, const Status& asked);
  Task<Result<pb::ReplicateResponse>> CopyThroughMemory(const pb::ReplicateRequest& message, Disk* disk,
                                                        const bool* unwanted, SyncBarrier* barrier, Status* asked);
  friend struct OwnSource;
  // Returns the replica's checksums, and stores the number and sequence id of its last write in `response`.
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
  // Runs comparisons of the replica list with the metaserver's records on a separate thread, so that they don't delay
  // heartbeats.
  WorkQueue listings_{"inventory", 1, 1, Duration{0}};
  TaskGroup tasks_;
  bool stopping_ = false;
  std::set<std::string> trying_;  // addresses to which TryUnreached is now connecting
  std::map<OrderKey, std::shared_ptr<OrderState>> orders_;
  size_t forget_orders_at_ = 0;     // when orders_ grows beyond this size, its finished orders are erased
  std::shared_ptr<Outbox> outbox_;  // answers waiting for the connection that sent the latest batch of orders
  std::map<std::pair<ChunkId, InstanceId>, bool> copying_;  // replicas being created; true if no longer wanted
  std::shared_ptr<BuildPool> build_pool_;  // threads for erasure coding; created by the first BUILD request
};

// Applies those of the replica's queued writes that are ready, in their numbered order. Runs on a thread of the
// replica's disk. Queue it when Replica::Admit sets `starts`.
void ApplyWrites(ReplicaStore& store, std::shared_ptr<Replica> replica);

}  // namespace shoal
