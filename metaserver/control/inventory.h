// Inventory: INVENTORY_READY and COMPARE_REPLICAS; for older chunkservers, INVENTORY_DIGEST and INVENTORY_BUCKET.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "common/base/semaphore.h"
#include "common/base/under_way.h"
#include "common/base/work_queue.h"
#include "common/cluster/inventory.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/control/expected_replicas.h"
#include "metaserver/registry/registry.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class BadReplicas;
class InventoryJudge;
class Reconciler;

// Compares what a server has with what the records say, page by page in the order of the chunk ids. The server gets
// digests of ranges, and lists those that differ. The lists are subtracted on a thread of this class; only what is left
// reaches the namespace thread and the InventoryJudge.
//
// A few servers are compared at a time, and take turns. A page that fails is repeated, and so is one that leaves a
// replica in question; the inventory is open until then. It ends early only with the server's registration. Namespace
// thread; owner: ChunkService.
class Inventory : ChunkContext {
 public:
  Inventory(const ChunkContext& context, InventoryJudge& judge, BadReplicas& bad, Reconciler& reconciler);
  void Register();
  void Registered(ServerId server, const pb::RegisterRequest& request);
  // Whether the answer to its heartbeat should ask for an inventory.
  bool IsDue(const ServerEntry& entry) const;

 private:
  // What is kept between the requests of an older server.
  struct Buckets {
    explicit Buckets(EventLoop& loop) : waiting(loop) {}
    std::optional<Status> read;  // of the records; not yet: nothing
    WaitList waiting;            // for that
    std::array<uint64_t, kInventoryBuckets> digests{};
    std::array<std::vector<ExpectedReplica>, kInventoryBuckets> expected;  // only on `thread_`
    std::set<uint32_t> left;
    UnderWay requests;
    SteadyTime used{};  // when the last of them ended
  };
  // One inventory of one server.
  struct Run {
    ServerId server;
    std::shared_ptr<Connection> connection;
    std::unique_ptr<Buckets> buckets;  // null: it goes by ranges
    uint64_t compared = 0, differences = 0;
  };
  // Where a comparison by ranges stands.
  struct Progress {
    std::deque<ChunkSpan> left, unsettled;
    size_t page = 0;  // records
    Duration timeout{}, pause{};
  };

  std::shared_ptr<Run> Begin(ServerEntry& entry);
  std::shared_ptr<Run> RunOf(ServerId server) const;  // null unless it is current
  bool IsCurrent(const Run& run) const;
  void Report(const Run& run);
  void End(const Run& run);
  // The first page of `span`: at most `records` of each kind.
  Task<Result<ExpectedPage>> ReadPage(ServerId server, ChunkSpan span, size_t records);
  Task<Status> ScanKind(KeyKind kind, ServerId server, size_t records, ExpectedPage* page);
  static size_t FullPage();

  Task<Result<TxnId>> Ready(CallInfo info, const pb::InventoryReadyRequest& request,
                            pb::InventoryReadyResponse& response);
  Task<void> CompareRanges(std::shared_ptr<Run> run);
  Task<void> CompareLeft(Run* run, Progress* progress);
  Task<Status> CompareInTurn(Run* run, Progress* progress);
  Task<Status> ComparePage(Run* run, Progress* progress);
  Task<void> Pause(const Run* run, Progress* progress);

  // inventory_buckets.cc
  Task<Result<TxnId>> Digest(CallInfo info, const pb::InventoryDigestRequest& request,
                             pb::InventoryDigestResponse& response);
  Task<Result<TxnId>> Bucket(CallInfo info, const pb::InventoryBucketRequest& request,
                             pb::InventoryBucketResponse& response);
  Task<void> HoldBuckets(std::shared_ptr<Run> run);
  Task<Status> ReadBuckets(Run* run);
  void EndIfNoBucketIsLeft(const Run& run);

  InventoryJudge& judge_;
  BadReplicas& bad_;
  Reconciler& reconciler_;

  std::map<ServerId, std::shared_ptr<Run>> runs_;
  std::set<ServerId> older_;  // servers that know only buckets
  Semaphore turns_, bucket_turns_, scans_;
  WorkQueue thread_{"inventory"};
};

}  // namespace shoal::meta
