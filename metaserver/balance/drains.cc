#include "metaserver/balance/drains.h"

#include "metaserver/control/server_admin.h"
#include "metaserver/registry/damage.h"

namespace shoal::meta {
namespace {

constexpr Duration kObstacleLasts = 30s, kObstacleRecurs = 15s;

bool DrainsFailedDisk(const ServerEntry& server) {
  return std::ranges::any_of(server.disks, [&](const DiskState& disk) {
    return disk.failed && server.marks.draining_disks.contains(disk.path);
  });
}

}  // namespace

uint64_t Drains::LeftOn(const ServerEntry& server, const DiskState& disk) const {
  if (!server.marks.draining_disks.contains(disk.path)) return 0;
  // The server learns of the drain from a heartbeat reply, and may add replicas until then. So don't report the
  // directory as empty before the server's second heartbeat since the drain began.
  if (server.heartbeats < 2) return std::max<uint64_t>(1, disk.replicas);
  if (!disk.failed) return disk.replicas;
  const auto counted = dependents_.find(server.id);
  return counted != dependents_.end() && HasReported(server) ? counted->second : std::max<uint64_t>(1, disk.replicas);
}

void Drains::NoteObstacle(ServerId server, std::string text, bool minor) {
  const ServerEntry* entry = servers_.registry().Find(server);
  if (!entry || (!entry->marks.draining && entry->marks.draining_disks.empty())) return;
  uint64_t left = entry->marks.draining ? entry->replicas() : 0;
  for (const DiskState& disk : entry->disks) left += LeftOn(*entry, disk);
  Obstacle& known = obstacles_[server];
  if (left < known.left || Now() - known.last > kObstacleRecurs) known = {.left = left, .since = Now()};
  if (!minor) known.last_major = Now();
  if (!minor || known.text.empty() || Now() - known.last_major > kObstacleRecurs) known.text = std::move(text);
  known.last = Now();
}

Task<bool> Drains::IsStillNeeded(ServerId server) {
  const Result<uint64_t> needed = co_await CountNeededRetired(driver_, store_, servers_, damage_, server);
  if (needed.value_or(0) > 0)
    NoteObstacle(server, "it has former copies of chunks that are damaged or out of reach elsewhere; see 'shoal fsck'");
  co_return needed.value_or(1) > 0;
}

Task<void> Drains::LookAtFailed() {
  std::map<ServerId, uint64_t> counts;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (!entry.marks.draining_disks.empty() && DrainsFailedDisk(entry) && HasReported(entry)) counts[id] = 0;
  }
  for (auto& [server, count] : counts) {
    for (const auto& [instance, copy] : damage_.bad) count += copy.absent_on == server;
    if (count > 0) continue;
    const ServerEntry* entry = servers_.registry().Find(server);
    const bool readable = entry && entry->sums.strands;
    const Result<uint64_t> retired = co_await CountNeededRetired(driver_, store_, servers_, damage_, server, readable);
    count = retired.value_or(1);
  }
  dependents_ = std::move(counts);
  for (const auto& [server, count] : dependents_) {
    if (count == 0) continue;
    NoteObstacle(
        server,
        "it has failed, and may hold last copies, or the only spare ones: keep it, and start or add chunkservers, make it work and restart its chunkserver, or replace the damaged files that 'shoal fsck' lists");
  }
}

std::string Drains::ObstacleOf(ServerId server, bool at_once) const {
  const auto found = obstacles_.find(server);
  const bool stuck = found != obstacles_.end() && Now() - found->second.last <= kObstacleRecurs &&
                     (at_once || found->second.last - found->second.since >= kObstacleLasts);
  return stuck ? found->second.text : "";
}

void Drains::Fill(const ServerEntry& server, pb::BalancedServer* out) const {
  for (const DiskState& disk : server.disks) {
    if (!server.marks.draining_disks.contains(disk.path)) continue;
    pb::DrainingDisk* draining = out->add_draining_disks();
    draining->set_path(disk.path);
    draining->set_used_bytes(disk.used);
    draining->set_replicas(LeftOn(server, disk));
    if (draining->replicas() > 0) draining->set_obstacle(ObstacleOf(server.id));
  }
}

}  // namespace shoal::meta
