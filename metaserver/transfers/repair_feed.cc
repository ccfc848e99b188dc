#include "metaserver/transfers/repair_feed.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

const size_t kFeedPage = TestCap<size_t>(256);
constexpr Duration kRefillEvery = 60s;  // least time between rescans while the repair backlog is large
constexpr Duration kReadAgainAfter = 1s;

}  // namespace

void RepairFeed::Start() {
  damage_.loading = true;
  background_.Spawn(ReadWork(true));
}

void RepairFeed::Leave(ServerId server) {
  Absentee& absentee = absentees_[server];
  absentee.wanted = true;
  if (!std::exchange(absentee.running, true)) background_.Spawn(ReadServer(server));
}

void RepairFeed::Rerank(ServerId server) { background_.Spawn(ReadWeakened(server)); }

// Raises the repair priority of chunks that have a copy on `server`, which is down, and lack a second copy too. Repairs
// that are waiting for a transfer slot may have outdated priorities as well, so cancels those waits, which queues the
// repairs again.
Task<void> RepairFeed::ReadWeakened(ServerId server) {
  co_await ReadChunksOf(server, true);
  scheduler_.EndWaits(TransferKind::kCopyReplica);
  scheduler_.EndWaits(TransferKind::kRebuildPart);
}

void RepairFeed::Tick() {
  if (scheduler_.repairs().left_out() == 0 || refilling_ || damage_.loading) return;
  const bool crowded = scheduler_.repair_backlog() >= RepairQueue::MaxPostponed() / 2;
  if (crowded && std::chrono::steady_clock::now() < refilled_ + kRefillEvery) return;
  refilling_ = true;
  background_.Spawn(Refill());
}

Task<void> RepairFeed::Refill() {
  const uint64_t left_out = scheduler_.repairs().left_out();
  LogInfo("too many chunks wait for a repair to be kept in memory: searching the metadata for {} of them", left_out);
  std::vector<ServerId> servers;
  for (const auto& [server, absentee] : absentees_) servers.push_back(server);
  for (const ServerId server : servers) Leave(server);
  co_await ReadWork(false);
  scheduler_.repairs().Refilled(left_out);
  refilled_ = std::chrono::steady_clock::now();
  refilling_ = false;
}

bool RepairFeed::HasRoom(bool weak_only) const {
  const RepairQueue& queue = scheduler_.repairs();
  return queue.size() <= (weak_only ? 2 : 1) * RepairQueue::FeedLimit() && !queue.IsChoked();
}

// Queues the chunks of all stored repair records. The scan at startup (`first`) also loads the chunks' lists of lost
// blocks. Health reports are marked as incomplete until those lists are loaded, so that scan goes on even if the queue
// is full.
Task<void> RepairFeed::ReadWork(bool first) {
  Pages pages(store_, KeyKind::kWork, kFeedPage);
  bool has_failed = false;
  while (pages.more() && !background_.stopping()) {
    if (!first && !HasRoom(false)) {
      co_await background_.WaitForChange();
      continue;
    }
    const Result<Pages::Records> found = co_await pages.Next();
    if (!found) {
      if (!std::exchange(has_failed, true))
        LogError("reading the queue of chunks to repair: {}", ToString(found.error()));
      co_await background_.loop().Sleep(kReadAgainAfter);
      continue;
    }
    if (first) co_await Inherit(&*found);
    for (const ScannedRecord& record : *found) scheduler_.repairs().Add(ChunkId(record.key.number(0)));
  }
  if (first) damage_.loading = false;
}

Task<void> RepairFeed::Inherit(const Pages::Records* work) {
  auto look = [&](View& view) -> Status {
    for (const ScannedRecord& one : *work) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(one.key.number(0))));
    for (const ScannedRecord& one : *work) {
      const ChunkId chunk(one.key.number(0));
      TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
      if (record) bad_.AddRecorded(chunk, *record);
      if (record && IsCoded(*record)) inherited_.insert(chunk);
    }
    return {};
  };
  const Result<TxnId> looked = co_await driver_.Execute(look);
  if (looked) co_return;
  // The chunk records could not be read, so assume for every chunk of this page that the restart lost track of which
  // part is bad (IsInherited). The repair then searches for the bad part.
  for (const ScannedRecord& one : *work) inherited_.emplace(one.key.number(0));
}

// Queues repairs for the chunks of a server that is no longer expected back. The queue may not hold them all, so a
// first scan adds only the most urgent chunks, which lack a copy on another server too. A second scan adds the rest.
Task<void> RepairFeed::ReadServer(ServerId server) {
  auto is_down_too = [&](const auto& other) { return other.first != server && !servers_.IsLive(other.first.value); };
  Absentee& absentee = absentees_.at(server);
  bool named = true;
  while (std::exchange(absentee.wanted, false) && !background_.stopping()) {
    if (!damage_.bad.empty() || std::ranges::any_of(servers_.registry().all(), is_down_too))
      co_await ReadChunksOf(server, true);
    named = co_await ReadChunksOf(server, false);
  }
  absentee.running = false;
  if (!servers_.IsGone(server.value) || !named) absentees_.erase(server);
}

// Queues repairs for the chunks of `server`, page by page, and stops if the server comes back. With `weak_only`, queues
// only chunks that lack a second copy besides this server's. Returns true if the scan found any chunk on the server.
Task<bool> RepairFeed::ReadChunksOf(ServerId server, bool weak_only) {
  Pages pages(store_, Key(KeyKind::kByServer, server.value), kFeedPage);
  bool any = false, has_failed = false;
  const auto is_away = [&] { return weak_only ? servers_.IsDead(server.value) : servers_.IsGone(server.value); };
  while (pages.more() && !background_.stopping() && is_away()) {
    if (!HasRoom(weak_only)) {
      co_await background_.WaitForChange();
      continue;
    }
    const Result<Pages::Records> found = co_await pages.Next();
    if (!found) {
      if (!std::exchange(has_failed, true))
        LogError("reading the chunks of server {}: {}; retrying", server.value, ToString(found.error()));
      co_await background_.loop().Sleep(kReadAgainAfter);
      continue;
    }
    any |= !found->empty();
    auto queue = [&](View& view) { return Queue(view, *found, weak_only); };
    const Result<TxnId> queued = co_await driver_.Execute(queue);
    if (queued) continue;
    // Reading this page's chunk records together has failed, so queue the chunks without a priority. Their records are
    // then read one by one, with retries, so that one unreadable record does not block the other repairs.
    if (!std::exchange(has_failed, true))
      LogError("reading the chunks of server {}: {}; retrying", server.value, ToString(queued.error()));
    for (const ScannedRecord& one : *found) scheduler_.repairs().Add(ChunkId(one.key.number(1)));
  }
  co_return any;
}

Status RepairFeed::Queue(View& view, const Pages::Records& by_server, bool weak_only) {
  for (const ScannedRecord& one : by_server) {
    const ChunkId chunk(one.key.number(1));
    view.Want<pb::ChunkRecord>(ChunkKey(chunk));
    // Prefetch the WorkRecord. Each repair reads it at its end, and would otherwise need a separate database read.
    if (!weak_only) view.Want<pb::WorkRecord>(WorkKey(chunk));
  }
  // Read all records before queueing any chunk, because a cache miss aborts this function and runs it again from the
  // start.
  std::vector<const pb::ChunkRecord*> records;
  for (const ScannedRecord& one : by_server) {
    const ChunkId chunk(one.key.number(1));
    TRY_ASSIGN(records.emplace_back(), view.GetChunk(chunk));
    if (weak_only) continue;
    TRY(view.Get<pb::WorkRecord>(WorkKey(chunk)));
  }
  for (size_t i = 0; i < records.size(); ++i) {
    if (!records[i]) continue;
    const Redundancy redundancy = servers_.RedundancyOf(*records[i], damage_);
    if (weak_only && (redundancy.good() + 1 >= redundancy.wanted() || redundancy.missing() == 0)) continue;
    const ChunkId chunk(by_server[i].key.number(1));
    if (records[i]->lost_blocks().empty()) {
      scheduler_.repairs().AddSorted(chunk, redundancy.tolerance(), HeldBytes(*records[i]));
    } else {
      // This chunk has lost blocks, which must be registered. That happens when the queue computes a missing priority,
      // so add the chunk without one.
      scheduler_.repairs().Add(chunk);
    }
  }
  return {};
}

}  // namespace shoal::meta
