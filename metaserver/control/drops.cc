#include "metaserver/control/drops.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/control/unknown.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/registry/room.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/transfers/recall.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kDropBatch = TestCap<size_t>(256);
const size_t kDropsScanned = TestCap<size_t>(16384);    // the most records scanned to fill one batch
const size_t kLeastBatchedDrops = TestCap<size_t>(16);  // fewer deletions are sent as single requests
constexpr Duration kTimeout = 10s;
constexpr Duration kDropPause = 500ms;   // pause between passes over a server's orders
constexpr Duration kShortPause = 100ms;  // the pause if the server is nearly full
// Pause per order that keeps its replica's file, since each pass sends those orders again.
constexpr Duration kPausePerKept = 100us;
// Pauses per order that a pass has skipped, and per server. They keep the database's reader threads from scanning all
// the time.
constexpr Duration kPausePerSkipped = 5us, kPausePerServer = 5ms;
// The pause after a pass has begun to take replicas back into their chunks. If that fails, the next pass tries again.
constexpr Duration kRecallPause = 2s;
constexpr Duration kRoomReported = 5s;  // Time allowed after a deletion for the server to report the freed space.

bool AllDisksWork(const ServerEntry* entry) { return entry && !entry->disks.empty() && !entry->HasFailedDisk(); }

}  // namespace

DropSender::DropSender(const ChunkContext& context, MemberDrops& members, const BackupMarks& backups, BadReplicas& bad,
                       Recaller& recaller)
    : ChunkContext(context),
      members_(members),
      backups_(backups),
      bad_(bad),
      recaller_(recaller),
      scans_(background_.loop(), BackgroundScansOf(options_)),
      scans_of_held_(background_.loop(), BackgroundScansOf(options_)) {}

void DropSender::Tick(bool replaying) {
  replaying_ = replaying;
  MatchMembersToServers();
  servers_.held_drops().Release(HeldDrops::ReleasedUpTo(WallClock(), backups_.cluster_ns));
  for (auto& [server, work] : pending_) {
    if (!work.noted || work.running) continue;
    const ServerEntry* entry = servers_.registry().Find(server);
    const bool held = entry && entry->held;  // the server can't serve until it has its orders, so pause less
    const bool rests = Now() - work.ended < (held ? std::min(work.pause, kDropPause) : work.pause);
    bool reachable = servers_.ConnectionOf(server.value) && !servers_.IsDead(server.value);
    if (rests || background_.stopping() || !reachable) continue;
    work.noted = false;
    work.running = true;
    background_.Spawn(Work(server));
  }
}

void DropSender::MatchMembersToServers() {
  const ServerRegistry& registry = servers_.registry();
  if (!std::exchange(members_.known, true)) {
    for (const auto& [id, entry] : registry.all()) members_.servers.try_emplace(id);
  }
  std::erase_if(members_.servers, [&registry](const auto& one) { return !registry.all().contains(one.first); });
}

Task<Result<bool>> DropSender::HasOrders(ServerId server) {
  if (!members_.MayHave(server)) co_return false;
  const uint64_t ordered = members_.OrderedFor(server);
  const Result<Store::ScanResult> found = co_await store_.Scan(Key(KeyKind::kDrop, server.value), 1);
  if (!found) co_return Fail(found.error());
  co_return !found->records.empty() || members_.OrderedFor(server) != ordered;
}

Task<void> DropSender::Work(ServerId server) {
  const ServerEntry* entry = servers_.registry().Find(server);
  Pass pass;
  pass.next = Key(KeyKind::kDrop, server.value);
  pass.held = entry && entry->held;
  pass.connection = servers_.ConnectionOf(server.value);
  // Many returning servers may get here together, so let only one continue per loop iteration.
  if (pass.held) co_await batches_.Pass();
  if (pass.held && !members_.MayHave(server)) {
    pass.next = {};
    pass.left = true;
  }
  const uint64_t ordered = members_.OrderedFor(server);
  Status sent;
  if (!pass.connection) sent = Fail(ErrorCode::kUnavailable, "not connected");
  while (sent && !pass.next.empty() && !IsOutdated(server, pass)) {
    sent = co_await SendSome(server, &pass);
  }
  if (!sent) LogDebug("reading the replicas to delete on server {}: {}", server.value, ToString(sent.error()));
  if (sent && pass.next.empty() && pass.members == 0 && members_.OrderedFor(server) == ordered)
    members_.servers.erase(server);
  bool release = pass.held && sent && pass.next.empty() && !pass.unanswered && life_.reconciled;
  if (release) {
    servers_.registry().Release(server, pass.connection.get());
    scheduler_.repairs().EndAllPauses();
    bad_.ServersChanged();
  }
  PerServer& work = pending_[server];
  // If orders remain, make another pass: after a pause, or when the server is back.
  const bool again = !sent || pass.left || !pass.next.empty();
  work.noted |= again;
  work.pause = again && !release ? PauseAfter(server, pass) : Duration{0};
  work.ended = Now();
  work.running = false;
}

// Returns whether to abandon `pass`: the metaserver is stopping, or the server has died, reconnected, or been barred
// from serving until it gets its urgent orders. Such a server must not wait for the end of a pass over millions of
// orders.
bool DropSender::IsOutdated(ServerId server, const Pass& pass) const {
  if (background_.stopping() || servers_.ConnectionOf(server.value) != pass.connection) return true;
  return servers_.IsDead(server.value) || (servers_.registry().Find(server)->held && !pass.held);
}

Duration DropSender::PauseAfter(ServerId server, const Pass& pass) const {
  const Duration usual = std::max<Duration>(kDropPause, std::ssize(pending_) * kPausePerServer);
  return std::max<Duration>({IsNearlyFull(servers_.registry().Find(server)) ? kShortPause : usual,
                             pass.kept * kPausePerKept + pass.skipped * kPausePerSkipped,
                             pass.recalled ? kRecallPause : Duration{0}});
}

Status DropSender::Judge(View& view, ServerId server, Orders* orders) const {
  for (const Order& order : *orders) view.Want<pb::ChunkRecord>(ChunkKey(order.chunk()));
  const ServerEntry* entry = servers_.registry().Find(server);
  const bool has_reported = entry && HasReported(*entry);
  for (auto order = orders->begin(); order != orders->end();) {
    TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(order->chunk()));
    const pb::ReplicaRecord* member = chunk ? PieceOn(*chunk, server) : nullptr;
    // Skip the order if the replica has rejoined its chunk since the scan.
    if (member && member->instance() == order->record.instance()) {
      order = orders->erase(order);
      continue;
    }
    order->chunk_exists = chunk != nullptr;
    if (chunk && order->record.was_member()) {
      const pb::ReplicaRecord* retired = FindRetired(*chunk, order->instance());
      bool newer = false;
      if (IsOfBefore(life_, order->record.instance())) {
        TRY_ASSIGN(newer, IsKeptAs(view, server, order->chunk(), order->instance(), KeptBecause::kNewer));
      }
      order->retention =
          RetentionOf(servers_, damage_, life_, order->chunk(), *chunk, server, order->instance(), newer);
      order->current_part = retired && retired->part() && IsCurrent(life_, *chunk, *retired);
      order->urgent = !servers_.RedundancyOf(*chunk, damage_).recoverable();
      // After a metadata restore, the replica may have rejoined its chunk since the backup was taken. So keep it until
      // its server has reported its replicas.
      const bool may_be_newer = !has_reported && IsOfBefore(life_, order->record.instance());
      if (!order->keep_file() && (may_be_newer || recaller_.Running(order->instance())))
        order->retention = Retention::kKeep;
    }
    ++order;
  }
  return {};
}

// Removes from `orders` the deletions that need not be sent now. A server that is barred from serving (`pass->held`)
// gets only the orders for chunks that still exist, since clients could read those replicas. For other servers,
// deletions ordered after `due_ns` wait.
Task<Status> DropSender::KeepDue(ServerId server, Orders* orders, Pass* pass, int64_t due_ns) {
  if (pass->held || std::ranges::any_of(*orders, [](const Order& order) { return order.record.was_member(); })) {
    auto judge = [&](View& view) { return Judge(view, server, orders); };
    CO_TRY(co_await driver_.Execute(judge));
  }
  // A returning server may not serve until it answers these orders, and a hung disk never answers a deletion. So if the
  // chunk still exists, tell the server to keep the file.
  const ServerEntry* entry = servers_.registry().Find(server);
  const bool hangs = pass->held && entry && std::ranges::any_of(entry->disks, &DiskState::hung);
  const size_t later = std::erase_if(*orders, [&](Order& order) {
    if (hangs && order.chunk_exists) order.retention = Retention::kKeep;
    return !order.keep_file() && (pass->held ? !order.chunk_exists : order.record.since_ns() > due_ns);
  });
  pass->left |= later > 0;
  co_return Status();
}

// Returns the time up to which deletions on `server` need no longer wait for a metadata backup. None waits on a server
// that is being drained or is short of space, since the drain or a writer needs the space freed.
int64_t DropSender::ReleasedUpTo(ServerId server) const {
  const ServerEntry* entry = servers_.registry().Find(server);
  const bool drained = entry && (entry->marks.draining || !entry->marks.draining_disks.empty());
  if (drained || IsShortOfRoom(entry) || IsNearlyFull(entry)) return INT64_MAX;
  return HeldDrops::ReleasedUpTo(WallClock(), backups_.cluster_ns);
}

// Reads the next batch of the server's deletion orders. Orders for replicas that were excluded from their chunks are
// returned in every pass. No client can read the other replicas, so their orders are skipped until they are due and the
// server may serve.
Task<Result<Store::ScanResult>> DropSender::ScanOrders(ServerId server, Pass* pass, int64_t due_ns) {
  Store::ScanOptions options;
  options.start = pass->next;
  options.end = Key(KeyKind::kDrop, server.value).PrefixEnd();
  options.max_records = kDropBatch;
  options.max_steps = kDropsScanned;
  const int64_t released_ns = ReleasedUpTo(server), oldest_held_ns = HeldDrops::ReleasedUpTo(WallClock(), 0);
  options.filter = [pass, due_ns, released_ns, oldest_held_ns](const Key&, std::string_view value) {
    pb::DropRecord record;
    if (!record.ParseFromArray(value.data(), static_cast<int>(value.size()))) return false;
    const bool due = record.since_ns() <= (record.for_backup() ? std::min(due_ns, released_ns) : due_ns);
    const bool wanted = record.was_member() || (!pass->held && due);
    pass->for_backup |= record.for_backup() && record.since_ns() > oldest_held_ns;
    pass->members += record.was_member();
    pass->skipped += !wanted;
    return wanted;
  };
  Semaphore& scans = pass->held ? scans_of_held_ : scans_;
  co_await scans.Acquire();
  Result<Store::ScanResult> found = co_await store_.Scan(std::move(options));
  scans.Release();
  pass->left |= pass->skipped > 0;
  if (ServerEntry* entry = servers_.registry().Find(server); entry && std::exchange(pass->for_backup, false)) {
    entry->frees_until = BootNow() + PauseAfter(server, *pass) + kRoomReported;
    if (released_ns == INT64_MAX) servers_.held_drops().Release(released_ns);
  }
  co_return std::move(found);
}

Task<Status> DropSender::SendSome(ServerId server, Pass* pass) {
  const bool hurry = IsNearlyFull(servers_.registry().Find(server));
  const int64_t due_ns = WallClock() - (hurry ? options_.drop_delay / 10 : options_.drop_delay).count();
  CO_TRY_ASSIGN(Store::ScanResult found, co_await ScanOrders(server, pass, due_ns));
  pass->next = found.next;
  if (found.records.empty()) co_return Status();
  // Send no order before its record is durable. All records that the scan saw were submitted by now.
  CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kDurable));
  co_await batches_.Pass();
  Orders orders;
  for (const ScannedRecord& scanned : found.records) {
    Order order{.key = scanned.key};
    if (order.record.ParseFromString(scanned.value)) orders.push_back(std::move(order));
  }
  CO_TRY(co_await KeepDue(server, &orders, pass, due_ns));
  co_await Send(server, &orders, pass);
  co_await batches_.Pass();
  CO_TRY(co_await RecordAnswers(&orders));
  pass->members -= std::ranges::count_if(orders, [](const Order& o) { return o.record.was_member() && o.done(); });
  co_await Recall(server, &orders, pass);
  co_return Status();
}

Task<void> DropSender::Send(ServerId server, Orders* orders, Pass* pass) {
  const bool many = orders->size() >= kLeastBatchedDrops;
  TaskGroup calls(background_.loop());
  for (Order& order : *orders) {
    pass->kept += order.keep_file();
    if (order.keep_file() && order.current_part) {
      order.answer = Order::Answer::kUsable;
      pass->left = true;
    } else {
      // Don't batch the order for a replica that was excluded from its chunk. A recovery that takes the replica back
      // must not overtake its deletion.
      calls.Spawn(SendOne(server, &order, pass, many && !order.record.was_member()));
    }
  }
  if (many) servers_.batches().Hurry(server.value);  // send the batch now, since no more orders will join it
  co_await calls.Join();
}

Task<void> DropSender::SendOne(ServerId server, Order* order, Pass* pass, bool batched) {
  using Answer = Order::Answer;
  pb::DropReplicaRequest request;
  request.set_chunk(order->record.chunk());
  request.set_instance(order->record.instance());
  request.set_version(order->record.version());
  request.set_keep_file(order->keep_file());
  Result<pb::DropReplicaResponse> reply;
  if (batched) {
    reply = co_await servers_.Order<pb::DropReplicaResponse>(server.value, pb::DROP_REPLICA, request, kTimeout, true);
  } else {
    Payload nothing;
    auto alone = co_await CallTyped<pb::DropReplicaResponse>(pass->connection, pb::DROP_REPLICA, request,
                                                             std::move(nothing), kTimeout);
    if (alone) reply = std::move(alone->message);
    else reply = Fail(std::move(alone).error());
  }
  if (reply && order->keep_file()) {
    order->answer = reply->usable() && (order->urgent || !reply->failed()) ? Answer::kUsable : Answer::kUnusable;
  } else if (reply || reply.error().code == ErrorCode::kNoReplica) {
    // If a replica that should be kept is missing and the server has a failed disk, leave the order in place. It tells
    // a drain that the failed disk may hold the replica.
    if (!order->keep_file() || AllDisksWork(servers_.registry().Find(server)))
      order->answer = reply && !reply->absent() ? Answer::kDeleted : Answer::kAbsent;
  } else {
    LogDebug("server {}: {} could not be deleted yet: {}", server.value, order->key.ToString(),
             ToString(reply.error()));
    // Only a transient error keeps a returning server from serving. A replica that can't be deleted for another reason
    // most likely can't be read either.
    pass->unanswered |= IsRetryable(reply.error().code);
  }
  pass->left |= !order->done();
}

// Removes the records of completed deletion orders, and flags the kept replicas that proved unusable. An up-to-date
// replica that the server did not find stays in its chunk's list of retired replicas, since its disk may return. The
// server's inventory then creates the order again.
Task<Status> DropSender::RecordAnswers(const Orders* orders) {
  auto is_unfit = [](const Order& o) {
    return o.retention == Retention::kRecall && o.answer == Order::Answer::kUnusable;
  };
  const auto done = static_cast<uint64_t>(std::ranges::count_if(*orders, &Order::done));
  if (done == 0 && std::ranges::none_of(*orders, is_unfit)) co_return Status();
  if (done > 0) FAULT_POINT("delete:orders-carried-out");
  auto op = [&](View& view) -> Status {
    for (const Order& order : *orders) {
      if (is_unfit(order)) {
        TRY(MarkExamined(view, order.chunk(), order.instance()));
      }
      if (order.done()) view.Delete(order.key);
      if (!order.done() || !order.chunk_exists) continue;
      TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(order.chunk()));
      const pb::ReplicaRecord* retired = chunk ? FindRetired(*chunk, order.instance()) : nullptr;
      if (retired && (order.answer == Order::Answer::kDeleted || !IsCurrent(life_, *chunk, *retired)))
        RemoveRetired(view.MutableChunk(order.chunk()), order.instance());
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(op));
  counters_.dropped_replicas.Add(done);
  co_return Status();
}

// Starts to take the usable replicas marked kRecall back into their chunks. Stops waiting if the server is no longer
// live: after reconnecting, it can't serve until the next pass has sent its orders.
Task<void> DropSender::Recall(ServerId server, const Orders* orders, Pass* pass) {
  auto may_recall = [&] {
    return !replaying_ && !servers_.StartingUp() && servers_.IsLive(server.value) && !background_.stopping();
  };
  for (const Order& order : *orders) {
    if (order.retention != Retention::kRecall || order.answer != Order::Answer::kUsable) continue;
    while (recaller_.busy() && may_recall()) co_await background_.WaitForChange();
    if (!may_recall()) break;
    recaller_.Start(order.chunk(), order.instance(), order.current_part);
    pass->recalled = true;
  }
}

}  // namespace shoal::meta
