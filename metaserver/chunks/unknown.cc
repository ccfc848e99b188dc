#include "metaserver/chunks/unknown.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "metaserver/chunks/reconcile.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/replica_list.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kInterval = std::chrono::minutes(10), kShortestInterval = 100ms;
constexpr Duration kFirstSparePause = 2s;
constexpr size_t kUnknownPage = 1000, kUnknownBatch = 256;

const char* Describe(uint32_t why) {
  switch (static_cast<KeptBecause>(why)) {
    case KeptBecause::kNoRecord: return "no file uses its chunk";
    case KeptBecause::kNewer: return "newer than the metadata";
    case KeptBecause::kOlder: return "older than the metadata, from before the restore";
    case KeptBecause::kSpare: return "was replaced, but no good replica is reachable";
    case KeptBecause::kMoved: return "the metadata has it on another server";
  }
  return "unknown";
}

bool IsSpare(const pb::UnknownRecord& record) { return record.why() == static_cast<uint32_t>(KeptBecause::kSpare); }

}  // namespace

bool HasGoodReplica(const Chunkservers& servers, const KnownDamage& damage, const pb::ChunkRecord& record) {
  if (HasPendingRaise(record)) return false;
  auto facts_of = [&](const pb::ReplicaRecord& r) {
    const ServerEntry* server = servers.registry().Find(ServerId(r.server()));
    const bool confirmed = server && !server->want_inventory && !server->inventory_open && server->suspects() == 0;
    return ReplicaFacts{confirmed && servers.IsLive(r.server()) ? Presence::kLive : Presence::kSuspect,
                        damage.IntegrityOf(InstanceId(r.instance()))};
  };
  return Redundancy(record, facts_of).tolerance() >= 0;
}

void UnknownReplicas::Register() { driver_.OnTask(pb::META_UNKNOWN, this, &UnknownReplicas::List); }

Result<bool> UnknownReplicas::Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why) {
  Key key = UnknownKey(server, ChunkId(replica.chunk()), InstanceId(replica.instance()));
  TRY_ASSIGN(const pb::UnknownRecord* known, view.Get<pb::UnknownRecord>(key));
  if (why == KeptBecause::kSpare) view.OnApplied([this](TxnId) { LookSoon(); });
  bool same = known && known->version() == replica.version() && known->why() == static_cast<uint32_t>(why);
  if (same) return false;
  int64_t since = known ? known->since_ns() : view.now_ns();
  bool fresh = !known;
  auto* record = view.Put<pb::UnknownRecord>(key);
  record->set_version(replica.version());
  record->set_since_ns(since);
  record->set_why(static_cast<uint32_t>(why));
  return fresh;
}

Status UnknownReplicas::Forget(View& view, ServerId server, ChunkId chunk, InstanceId instance) {
  Key key = UnknownKey(server, chunk, instance);
  TRY_ASSIGN(const pb::UnknownRecord* known, view.Get<pb::UnknownRecord>(key));
  if (known) view.Delete(key);
  return {};
}

// Most spare ones are left over from a crash, and wait only for the inventories of the other servers.
void UnknownReplicas::LookSoon() {
  pause_ = kFirstSparePause;
  next_ = std::min(next_, std::chrono::steady_clock::now() + pause_);
}

void UnknownReplicas::Tick() {
  auto now = std::chrono::steady_clock::now();
  if (running_ || now < next_ || background_.stopping()) return;
  const auto interval = std::clamp<Duration>(options_.keep_unknown / 10, kShortestInterval, kInterval);
  pause_ = pause_ == Duration{} ? interval : std::min(pause_ * 2, interval);
  next_ = now + pause_;
  running_ = true;
  background_.Spawn(Run());
}

Task<void> UnknownReplicas::Run() {
  Status dropped = co_await DropExpired();
  if (!dropped && !background_.stopping()) LogWarning("deleting unknown replicas: {}", ToString(dropped.error()));
  running_ = false;
}

Status UnknownReplicas::Drop(View& view, const Key& key, int64_t before_ns, size_t* dropped) {
  TRY_ASSIGN(const pb::UnknownRecord* record, view.Get<pb::UnknownRecord>(key));
  TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(ChunkId(key.number(1))));
  if (!record || (record->since_ns() > before_ns && !IsSpare(*record))) return {};
  bool in_use = chunk && FindPiece(*chunk, InstanceId(key.number(2)));
  if (chunk && !in_use && !HasGoodReplica(servers_, damage_, *chunk)) return {};
  uint32_t version = record->version();
  view.Delete(key);
  if (in_use) return {};
  pb::ReplicaRecord replica;
  replica.set_server(static_cast<uint32_t>(key.number(0)));
  replica.set_instance(key.number(2));
  records_.PutDrop(view, ChunkId(key.number(1)), replica, version);
  ++*dropped;
  return {};
}

Task<Status> UnknownReplicas::DropExpired() {
  if (options_.keep_unknown == Duration{}) co_return Status();
  int64_t before = WallClock() - options_.keep_unknown.count();
  Store::ScanOptions options;
  options.start = Key(KeyKind::kUnknown);
  options.end = options.start.PrefixEnd();
  options.max_records = kUnknownBatch;
  options.filter = [before](const Key&, std::string_view value) {
    pb::UnknownRecord record;
    return record.ParseFromArray(value.data(), static_cast<int>(value.size())) &&
           (record.since_ns() <= before || IsSpare(record));
  };
  while (!options.start.empty() && !background_.stopping()) {
    CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(options));
    size_t dropped = 0;
    auto op = [&](View& view) -> Status {
      dropped = 0;
      for (const ScannedRecord& record : found.records)
        view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(record.key.number(1))));
      for (const ScannedRecord& record : found.records) {
        TRY(Drop(view, record.key, before, &dropped));
      }
      return {};
    };
    CO_TRY(co_await driver_.Execute(op, CommitLevel::kDurable));
    if (dropped) {
      LogWarning("deleting {} unknown replicas: the time to keep them is over, or others took their place", dropped);
    }
    options.start = found.next;
  }
  co_return Status();
}

Task<Result<TxnId>> UnknownReplicas::List(CallInfo, const pb::MetaUnknownRequest& request,
                                          pb::MetaUnknownResponse& response) {
  Store::ScanOptions options;
  options.start = request.after().empty() ? Key(KeyKind::kUnknown) : Key::FromBytes(request.after());
  if (options.start.empty() || options.start.kind() != KeyKind::kUnknown) {
    co_return Fail(ErrorCode::kInvalidArgument, "the list can only be continued with the key of its last answer");
  }
  options.end = Key(KeyKind::kUnknown).PrefixEnd();
  options.max_records = kUnknownPage;
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
  for (const ScannedRecord& scanned : found.records) {
    pb::UnknownRecord record;
    if (!record.ParseFromString(scanned.value)) continue;
    pb::UnknownReplica* out = response.add_replicas();
    auto server = static_cast<uint32_t>(scanned.key.number(0));
    out->set_server(server);
    if (const ServerEntry* entry = servers_.registry().Find(ServerId(server))) out->set_server_name(entry->name);
    out->set_chunk(scanned.key.number(1));
    out->set_instance(scanned.key.number(2));
    out->set_version(record.version());
    out->set_why(Describe(record.why()));
    out->set_since_ns(record.since_ns());
  }
  response.set_next(std::string(found.next.view()));
  response.set_keep_seconds(
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::seconds>(options_.keep_unknown).count()));
  response.set_restored_incarnation(life_.restored_incarnation);
  response.set_restored_ns(life_.restored_ns);
  for (const std::string& name : reconciler_.WaitingFor()) response.add_waiting_for(name);
  co_return TxnId();
}

}  // namespace shoal::meta
