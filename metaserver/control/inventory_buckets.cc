// The inventory protocol of older chunkservers: the server sends digests of 256 hash buckets, and then lists each
// bucket that differs. A bucket's chunk ids are scattered, so all of the server's records stay in memory during its
// inventory.
#include "common/base/clock.h"
#include "metaserver/control/inventory.h"
#include "metaserver/control/inventory_judge.h"
#include "metaserver/control/reconcile.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kBucketsAbandoned = 60s;  // an inventory is abandoned after this long without a request

}  // namespace

// Answers a server's bucket digests with the buckets that differ. A server whose request timed out sends the digests
// again, and then continues with the remaining buckets.
Task<Result<TxnId>> Inventory::Digest(CallInfo info, const pb::InventoryDigestRequest& request,
                                      pb::InventoryDigestResponse& response) {
  ServerEntry* entry = servers_.registry().Find(ServerId(request.server()));
  CO_TRY(CheckRegistered(entry, info.connection));
  if (request.digests_size() != static_cast<int>(kInventoryBuckets)) {
    co_return Fail(ErrorCode::kInvalidArgument, "an inventory must have 256 digests");
  }
  if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  std::shared_ptr<Run> run = RunOf(entry->id);
  if (!run || !run->buckets || (entry->want_inventory && run->buckets->read)) {
    run = Begin(*entry);
    run->buckets = std::make_unique<Buckets>(background_.loop());
    for (uint32_t bucket = 0; bucket < kInventoryBuckets; ++bucket) run->buckets->left.insert(bucket);
    background_.Spawn(HoldBuckets(run));
  }
  Buckets& buckets = *run->buckets;
  while (!buckets.read) co_await buckets.waiting.Wait();
  if (!*buckets.read) co_return Fail(buckets.read->error());
  buckets.used = Now();
  std::erase_if(buckets.left, [&](uint32_t b) { return buckets.digests[b] == request.digests(static_cast<int>(b)); });
  response.mutable_differing()->Add(buckets.left.begin(), buckets.left.end());
  EndIfNoBucketIsLeft(*run);
  co_return TxnId();
}

Task<void> Inventory::HoldBuckets(std::shared_ptr<Run> run) {
  Buckets& buckets = *run->buckets;
  co_await bucket_turns_.Acquire();
  const Status read = co_await ReadBuckets(run.get());
  buckets.read = read;
  buckets.used = Now();
  buckets.waiting.WakeAll();
  while (read && IsCurrent(*run) && (buckets.requests.any() || Now() - buckets.used < kBucketsAbandoned))
    co_await background_.WaitForChange();
  End(*run);
  auto release = [&buckets] { buckets.expected = {}; };
  co_await thread_.Await(background_.loop(), release);
  bucket_turns_.Release();
}

Task<Status> Inventory::ReadBuckets(Run* run) {
  Buckets& buckets = *run->buckets;
  for (ChunkSpan left; IsCurrent(*run);) {
    CO_TRY_ASSIGN(const ExpectedPage page, co_await ReadPage(run->server, left, FullPage()));
    auto distribute = [&] {
      for (const ExpectedReplica& replica : page.replicas) {
        const uint32_t bucket = InventoryBucket(ChunkId(replica.chunk));
        buckets.digests[bucket] += replica.digest();
        buckets.expected[bucket].push_back(replica);
      }
    };
    co_await thread_.Await(background_.loop(), distribute);
    counters_.compared_replicas.Add(page.replicas.size());
    run->compared += page.replicas.size();
    reconciler_.Advanced(run->server);
    if (page.span.last == left.last) co_return Status();
    left.first = page.span.last + 1;
  }
  co_return Fail(ErrorCode::kCancelled, "the server has registered again, or the metaserver is stopping");
}

// Compares one bucket's list of replicas with the records. If the bucket was not requested, no expected list is at
// hand, so each listed replica is checked individually.
Task<Result<TxnId>> Inventory::Bucket(CallInfo info, const pb::InventoryBucketRequest& request,
                                      pb::InventoryBucketResponse&) {
  const ServerId server(request.server());
  CO_TRY(CheckRegistered(servers_.registry().Find(server), info.connection));
  const std::shared_ptr<Run> run = RunOf(server);
  Buckets* buckets = run ? run->buckets.get() : nullptr;
  if (buckets && (!buckets->read || !buckets->left.contains(request.bucket()))) buckets = nullptr;
  std::optional<UnderWay::Mark> under_way;
  if (buckets) under_way.emplace(buckets->requests);
  ReplicaDifferences differences;
  auto subtract = [&] {
    std::span<ExpectedReplica> expected;
    if (buckets) expected = buckets->expected[request.bucket()];
    SubtractExpected(request.replicas(), expected, &differences);
    if (!request.more()) AddUnlisted(expected, &differences);
  };
  co_await thread_.Await(background_.loop(), subtract);
  CO_TRY_ASSIGN(const bool settled, co_await judge_.JudgeAll(server, &differences));
  if (ServerEntry* entry = servers_.registry().Find(server); entry && !settled) entry->want_inventory = true;
  if (!buckets) co_return TxnId();
  run->differences += differences.size();
  reconciler_.Advanced(server);
  buckets->used = Now();
  if (!request.more()) buckets->left.erase(request.bucket());
  EndIfNoBucketIsLeft(*run);
  co_return TxnId();
}

void Inventory::EndIfNoBucketIsLeft(const Run& run) {
  if (!run.buckets->left.empty() || !IsCurrent(run)) return;
  servers_.registry().Find(run.server)->inventory_open = false;
  Report(run);
  End(run);
}

}  // namespace shoal::meta
