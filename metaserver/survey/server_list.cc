#include "metaserver/survey/server_list.h"

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

// A report that a server runs but is unusable ("impaired") is shown only if the server's last heartbeat is newer than
// this.
constexpr Duration kImpairmentShown = 15s;
const size_t kDisksListed = TestCap<size_t>(200, 6);  // If the cluster has at most this many disks, all are listed.
// Otherwise, at most this many disks are listed for each kind of problem.
const size_t kTroubledDisksListed = TestCap<size_t>(200);
const size_t kDisksInPage = TestCap<size_t>(2000);
const size_t kSessionsListed = TestCap<size_t>(50, 4);

uint64_t MillisecondsSince(BootTime then, BootTime now) {
  return then >= now ? 0
                     : static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(now - then).count());
}

pb::ServerStatus* AddServerStatus(const Chunkservers& servers, const ServerEntry& entry, ServerList* list) {
  pb::ServerStatus* out = list->Add();
  BootTime now = BootNow();
  out->set_id(entry.id.value);
  out->set_name(entry.name);
  out->set_address(entry.address);
  out->set_host(entry.host);
  out->set_rack(entry.rack);
  out->set_storage_class(entry.storage_class);
  const ServerState state = servers.registry().State(entry, now);
  out->set_state(
      WordOf(state != ServerState::kLive && servers.InMaintenance(entry) ? ServerState::kMaintenance : state));
  if (!entry.ended && now - entry.last_heartbeat < kImpairmentShown) {
    out->set_impairment(WordOf(entry.impairment));
    if (entry.probation_end != BootTime{0}) out->set_probation_ms(1 + MillisecondsSince(now, entry.probation_end));
  }
  SpaceSum space = entry.space();
  out->set_capacity_bytes(space.capacity);
  out->set_used_bytes(space.used);
  out->set_filled_bytes(space.filled);
  out->set_other_bytes(space.other);
  out->set_free_bytes(space.free);
  out->set_replicas(entry.replicas());
  out->set_last_heartbeat_ms(MillisecondsSince(entry.last_heartbeat, now));
  out->set_version(entry.version);
  out->set_load(entry.load);
  out->set_unsynced_bytes(entry.unsynced_bytes);
  return out;
}

DiskCondition ConditionOfDisk(const DiskState& disk) {
  if (disk.failed) return DiskCondition::kFailed;
  if (disk.hung) return DiskCondition::kHung;
  return disk.free <= kPlacementReserve ? DiskCondition::kFull : DiskCondition::kOk;
}

void AddDiskStatus(const DiskState& disk, pb::ServerStatus* server) {
  pb::DiskStatus* d = server->add_disks();
  d->set_path(disk.path);
  d->set_capacity_bytes(disk.capacity);
  d->set_used_bytes(disk.used);
  d->set_filled_bytes(disk.usage().filled());
  d->set_free_bytes(disk.free);
  d->set_state(WordOf(ConditionOfDisk(disk)));
  d->set_reason(disk.reason);
  d->set_suspects(disk.suspects);
  if (disk.scrub) *d->mutable_scrub() = *disk.scrub;
}

void CountLeftOut(const DiskState& disk, pb::DiskCounts* counts) {
  switch (ConditionOfDisk(disk)) {
    case DiskCondition::kFailed: counts->set_failed(counts->failed() + 1); break;
    case DiskCondition::kHung: counts->set_hung(counts->hung() + 1); break;
    case DiskCondition::kFull: counts->set_full(counts->full() + 1); break;
    default: counts->set_ok(counts->ok() + 1);
  }
  if (disk.suspects > 0) counts->set_with_suspects(counts->with_suspects() + 1);
}

}  // namespace

void ListServersBriefly(const Chunkservers& servers, ServerList* out) {
  size_t disks = 0;
  for (const auto& [id, entry] : servers.registry().all()) disks += entry.disks.size();
  // Number of problem disks seen so far, by condition. kOk counts working disks with possibly outdated replicas.
  std::map<DiskCondition, size_t> troubled;
  for (const auto& [id, entry] : servers.registry().all()) {
    pb::ServerStatus* server = AddServerStatus(servers, entry, out);
    if (disks > kDisksListed && !entry.disks.empty() && entry.sums.all_well && entry.suspects() == 0 &&
        entry.sums.worst_disk > kPlacementReserve) {
      server->mutable_disks_left_out()->set_ok(static_cast<uint32_t>(entry.disks.size()));
      continue;
    }
    for (const DiskState& disk : entry.disks) {
      const DiskCondition condition = ConditionOfDisk(disk);
      const bool in_trouble = condition != DiskCondition::kOk || disk.suspects > 0;
      if (disks <= kDisksListed || (in_trouble && ++troubled[condition] <= kTroubledDisksListed))
        AddDiskStatus(disk, server);
      else CountLeftOut(disk, server->mutable_disks_left_out());
    }
  }
}

void ListServersWithoutDisks(const Chunkservers& servers, ServerList* out) {
  for (const auto& [id, entry] : servers.registry().all()) AddServerStatus(servers, entry, out);
}

bool ListServersAfter(const Chunkservers& servers, uint32_t after, ServerList* out) {
  const auto& all = servers.registry().all();
  auto next = all.upper_bound(ServerId(after));
  for (size_t listed = 0; next != all.end() && listed < kDisksInPage; ++next) {
    pb::ServerStatus* server = AddServerStatus(servers, next->second, out);
    for (const DiskState& disk : next->second.disks) AddDiskStatus(disk, server);
    listed += std::max<size_t>(1, next->second.disks.size());
  }
  return next != all.end();
}

Task<void> ListAllServers(const Chunkservers& servers, EventLoop& loop, ServerList* out) {
  for (uint32_t after = 0; ListServersAfter(servers, after, out); after = out->rbegin()->id()) co_await loop.Yield();
}

bool AreFewToList(const Sessions& sessions) { return sessions.all().size() <= kSessionsListed; }

void ListSession(const Session& session, pb::ClusterStatusResponse* out) {
  pb::SessionStatus* s = out->add_session_list();
  s->set_id(session.id.value);
  s->set_name(session.name);
  const std::shared_ptr<Connection> connection = session.connection.lock();
  s->set_address(connection ? connection->peer_host() : session.host);
  s->set_open_files(session.opens.size());
  s->set_last_seen_ms(static_cast<uint64_t>((Now() - session.last_seen) / 1ms));
}

}  // namespace shoal::meta
