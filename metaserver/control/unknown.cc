#include "metaserver/control/unknown.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/control/reconcile.h"
#include "metaserver/db/scans.h"
#include "metaserver/events/journal.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/registry/room.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kInterval = std::chrono::minutes(10), kShortestInterval = 100ms;
constexpr Duration kFirstSparePause = 2s;
constexpr Duration kRoomCheckInterval = 1s;
const size_t kUnknownPage = TestCap<size_t>(1000), kUnknownBatch = TestCap<size_t>(256);

const char* Describe(uint32_t why) {
  switch (static_cast<KeptBecause>(why)) {
    case KeptBecause::kNoRecord: return "no file uses its chunk";
    case KeptBecause::kNewer: return "newer than the metadata";
    case KeptBecause::kOlder: return "older than the metadata, from before the restore";
    case KeptBecause::kSpare: return "was replaced, but no good replica is reachable";
    case KeptBecause::kMoved: return "the metadata has it on another server";
    case KeptBecause::kForBackup: return "its file has changed, but a metadata backup may need it";
  }
  return "unknown";
}

bool IsSpare(const pb::UnknownRecord& record) { return record.why() == static_cast<uint32_t>(KeptBecause::kSpare); }

}  // namespace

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

// Schedules a search for deletable replicas within a few seconds. Most spare (already replaced) replicas are left over
// from a crash, and can go as soon as the other servers have reported their replicas.
void UnknownReplicas::LookSoon() {
  pause_ = kFirstSparePause;
  next_ = std::min(next_, std::chrono::steady_clock::now() + pause_);
}

std::set<uint64_t> UnknownReplicas::ServersShortOfRoom() const {
  std::set<uint64_t> servers;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (IsShortOfRoom(&entry)) servers.insert(id.value);
  }
  return servers;
}

void UnknownReplicas::Tick() {
  auto now = std::chrono::steady_clock::now();
  if (now >= next_room_check_) {
    next_room_check_ = now + kRoomCheckInterval;
    const std::set<uint64_t> before = std::exchange(short_of_room_, ServersShortOfRoom());
    if (!std::ranges::includes(before, short_of_room_)) next_ = now;
  }
  if (std::exchange(cluster_backup_ns_, backups_.cluster_ns) < backups_.cluster_ns) next_ = now;
  if (running_ || now < next_ || background_.stopping()) return;
  const auto interval = options_.keep_unknown == Duration{}
                            ? kInterval
                            : std::clamp<Duration>(options_.keep_unknown / 10, kShortestInterval, kInterval);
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

bool UnknownReplicas::Expiry::IsDue(const Key& key, const pb::UnknownRecord& record) const {
  // A replica kept for a metadata backup also waits until a newer backup exists, because the last good backup is kept
  // beyond its time while backups fail. Lack of space overrides this.
  if (record.until_ns())
    return (record.until_ns() <= needed_after_ns && record.since_ns() < newest_backup_ns) ||
           short_of_room.contains(key.number(0));
  return keep != Duration{} && (record.since_ns() <= kept_after_ns || IsSpare(record));
}

Status UnknownReplicas::Drop(View& view, const Key& key, const Expiry& expiry, Dropped* dropped) {
  TRY_ASSIGN(const pb::UnknownRecord* record, view.Get<pb::UnknownRecord>(key));
  TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(ChunkId(key.number(1))));
  if (!record || !expiry.IsDue(key, *record)) return {};
  const ServerId server(static_cast<uint32_t>(key.number(0)));
  const InstanceId instance(key.number(2));
  bool in_use = chunk && FindPiece(*chunk, instance);
  if (chunk && !in_use &&
      RetentionOf(servers_, damage_, life_, ChunkId(key.number(1)), *chunk, server, instance) != Retention::kDelete)
    return {};
  uint32_t version = record->version();
  const int64_t until_ns = record->until_ns();
  view.Delete(key);
  if (in_use) return {};
  pb::ReplicaRecord replica;
  replica.set_server(static_cast<uint32_t>(key.number(0)));
  replica.set_instance(key.number(2));
  records_.PutDrop(view, ChunkId(key.number(1)), replica, version, chunk != nullptr);
  dropped->unknown += until_ns == 0;
  dropped->early += until_ns > expiry.now_ns;
  return {};
}

Task<Status> UnknownReplicas::DropExpired() {
  const Expiry expiry{WallClock(),           std::min(WallClock(), backups_.cluster_ns), newest_backup_ns_,
                      options_.keep_unknown, life_.clock.Ago(options_.keep_unknown),     ServersShortOfRoom()};
  auto is_due = [expiry](const Key& key, std::string_view value) {
    pb::UnknownRecord record;
    return record.ParseFromArray(value.data(), static_cast<int>(value.size())) && expiry.IsDue(key, record);
  };
  Pages pages(store_, KeyKind::kUnknown, kUnknownBatch, is_due);
  while (pages.more() && !background_.stopping()) {
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    Dropped dropped;
    auto op = [&](View& view) -> Status {
      dropped = {};
      for (const ScannedRecord& record : page) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(record.key.number(1))));
      for (const ScannedRecord& record : page) {
        TRY(Drop(view, record.key, expiry, &dropped));
      }
      return {};
    };
    CO_TRY(co_await driver_.Execute(op, CommitLevel::kDurable));
    if (dropped.early) {
      journal_.Note(
          {.kind = EventKind::kBackupWeakened,
           .text = fmt::format(
               "{} replicas that only earlier metadata backups need are deleted, as their disks are nearly full: take a new backup",
               dropped.early)});
    }
    if (dropped.unknown) {
      LogWarning("deleting {} unknown replicas: the time to keep them is over, or others took their place",
                 dropped.unknown);
    }
  }
  co_return Status();
}

Task<Result<TxnId>> UnknownReplicas::List(CallInfo, const pb::MetaUnknownRequest& request,
                                          pb::MetaUnknownResponse& response) {
  const Key first = request.after().empty() ? Key(KeyKind::kUnknown) : Key::FromBytes(request.after());
  if (first.empty() || first.kind() != KeyKind::kUnknown) {
    co_return Fail(ErrorCode::kInvalidArgument, "the list can only be continued with the key of its last answer");
  }
  const ScanRange range(first, Key(KeyKind::kUnknown).PrefixEnd());
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(range, kUnknownPage));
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
