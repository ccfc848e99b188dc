#include "metaserver/chunks/drops.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/bad_replicas.h"
#include "metaserver/chunks/chunkservers.h"
#include "metaserver/chunks/metrics.h"
#include "metaserver/chunks/repair.h"
#include "metaserver/chunks/replica_list.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr size_t kDropBatch = 256;
constexpr Duration kTimeout = 10s;
constexpr Duration kDropPause = 500ms;     // between two passes
constexpr Duration kShortPause = 100ms;    // where somebody waits for the room
constexpr Duration kPausePerKept = 100us;  // which are told every time
constexpr uint64_t kLittleRoom = 4ull << 30;

}  // namespace

void DropSender::Tick() {
  for (auto& [server, work] : pending_) {
    const ServerEntry* entry = servers_.registry().Find(server);
    const bool held = entry && entry->held;  // it waits for the orders
    const bool rests = Now() - work.ended < (held ? std::min(work.pause, kDropPause) : work.pause);
    bool reachable = servers_.ConnectionOf(server.value) && !servers_.IsDead(server.value);
    if (!work.noted || work.running || rests || background_.stopping() || !reachable) continue;
    work.noted = false;
    work.running = true;
    background_.Spawn(Work(server));
  }
}

Task<Result<bool>> DropSender::HasOrders(ServerId server) {
  Store::ScanOptions options;
  options.start = Key(KeyKind::kDrop, server.value);
  options.end = options.start.PrefixEnd();
  options.max_records = 1;
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
  co_return !found.records.empty();
}

Task<void> DropSender::Work(ServerId server) {
  const ServerEntry* entry = servers_.registry().Find(server);
  Pass pass;
  pass.next = Key(KeyKind::kDrop, server.value);
  pass.held = entry && entry->held;
  pass.connection = servers_.ConnectionOf(server.value);
  Status sent;
  if (!pass.connection) sent = Fail(ErrorCode::kUnavailable, "not connected");
  while (sent && !pass.next.empty() && !background_.stopping()) {
    sent = co_await SendSome(server, &pass);
  }
  if (!sent) LogDebug("reading the replicas to delete on server {}: {}", server.value, ToString(sent.error()));
  bool release = pass.held && sent && pass.next.empty() && !pass.unanswered && life_.reconciled;
  if (release) {
    servers_.registry().Release(server, pass.connection.get());
    repairer_.ServersChanged();
    bad_.ServersChanged();
  }
  PerServer& work = pending_[server];
  const bool again = !sent || pass.left;  // while it lives, or when it is back
  work.noted |= again;
  work.pause = Duration{0};
  if (again && !release)
    work.pause = std::max<Duration>(NearlyFull(server) ? kShortPause : kDropPause, pass.kept * kPausePerKept);
  work.ended = Now();
  work.running = false;
}

Task<Result<DropSender::Missed>> DropSender::Existing(ServerId server, const Orders* orders) {
  Missed existing;
  auto op = [&](View& view) -> Status {
    existing.clear();
    for (const Order& order : *orders) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(order.record.chunk())));
    for (const Order& order : *orders) {
      TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(ChunkId(order.record.chunk())));
      if (!chunk) continue;
      // Unlike a bad replica, a bad part stays in its record.
      const Redundancy redundancy =
          IsCoded(*chunk) ? servers_.RedundancyOf(*chunk, damage_) : servers_.RedundancyOf(*chunk);
      // One part can't stand in for what goes, as a replica on the same server does.
      const bool undecodable = IsCoded(*chunk) && !redundancy.readable();
      existing[order.record.chunk()] = undecodable || (redundancy.missing() > 0 && !PieceOn(*chunk, server));
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(op));
  co_return existing;
}

// Who deletes files there is waiting for the room, and so may a new copy.
bool DropSender::NearlyFull(ServerId server) const {
  const ServerEntry* entry = servers_.registry().Find(server);
  if (!entry) return false;
  auto nearly_full = [](const DiskState& disk) {
    return !disk.failed && RoomForNew(disk) < std::min(disk.capacity / 8, kLittleRoom);
  };
  return std::ranges::any_of(entry->disks, nearly_full);
}

// A held server serves nothing that could be read until it is dropped; replicas of files that are gone can wait.
Task<Status> DropSender::KeepDue(ServerId server, Orders* orders, Pass* pass) {
  const bool hurry = NearlyFull(server);
  const Duration delay = options_.drop_delay;
  const int64_t due = WallClock() - (hurry ? delay / 10 : delay).count();
  Missed existing;
  if (pass->held || std::ranges::any_of(*orders, [](const Order& order) { return order.record.was_member(); })) {
    CO_TRY_ASSIGN(existing, co_await Existing(server, orders));
  }
  // A deletion on a hung disk is never answered, so the server would stay held.
  const ServerEntry* entry = servers_.registry().Find(server);
  const bool hangs = pass->held && entry && std::ranges::any_of(entry->disks, &DiskState::hung);
  const size_t later = std::erase_if(*orders, [&](Order& order) {
    auto chunk = existing.find(order.record.chunk());
    order.keep_file = chunk != existing.end() && (hangs || (order.record.was_member() && chunk->second && !hurry));
    return !order.keep_file && (pass->held ? chunk == existing.end() : order.record.since_ns() > due);
  });
  pass->left |= later > 0;
  co_return Status();
}

Task<Status> DropSender::SendSome(ServerId server, Pass* pass) {
  Store::ScanOptions options;
  options.start = pass->next;
  options.end = Key(KeyKind::kDrop, server.value).PrefixEnd();
  options.max_records = kDropBatch;
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
  // What the scan saw was submitted by now; no order leaves before it is durable.
  CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kDurable));
  Orders orders;
  for (const ScannedRecord& scanned : found.records) {
    Order order{.key = scanned.key};
    if (order.record.ParseFromString(scanned.value)) orders.push_back(std::move(order));
  }
  CO_TRY(co_await KeepDue(server, &orders, pass));

  std::vector<PendingReply> calls;
  for (const Order& order : orders) {
    pb::DropReplicaRequest request;
    request.set_chunk(order.record.chunk());
    request.set_instance(order.record.instance());
    request.set_version(order.record.version());
    request.set_keep_file(order.keep_file);
    calls.push_back(pass->connection->Call(pb::DROP_REPLICA, request, Payload(), kTimeout));
  }
  std::vector<Key> done;
  for (size_t i = 0; i < calls.size(); i++) {
    Result<Reply> reply = co_await calls[i];
    const bool gone = reply ? !orders[i].keep_file : reply.error().code == ErrorCode::kNoReplica;
    if (gone) done.push_back(orders[i].key);
    pass->left |= !gone;
    pass->kept += orders[i].keep_file;
    if (gone || reply) continue;
    LogDebug("server {}: {} could not be deleted yet: {}", server.value, orders[i].key.ToString(),
             ToString(reply.error()));
    pass->unanswered |= IsRetryable(reply.error().code);  // what can't be dropped can't be read, most likely
  }
  if (!done.empty()) FAULT_POINT("delete:orders-carried-out");
  pass->next = found.next;
  co_return co_await Forget(&done);
}

Task<Status> DropSender::Forget(const std::vector<Key>* done) {
  if (done->empty()) co_return Status();
  auto op = [&](View& view) -> Status {
    for (const Key& key : *done) view.Delete(key);
    return {};
  };
  CO_TRY(co_await driver_.Execute(op));
  counters_.dropped_replicas.Add(done->size());
  co_return Status();
}

}  // namespace shoal::meta
