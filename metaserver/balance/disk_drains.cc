#include "metaserver/balance/disk_drains.h"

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

uint64_t DiskDrains::LeftOn(const ServerEntry& server, const DiskState& disk) const {
  if (!server.marks.draining_disks.contains(disk.path)) return 0;
  // The server hears of the drain in the answer to one heartbeat, and may add replicas until then.
  if (server.heartbeats < 2) return std::max<uint64_t>(1, disk.replicas);
  if (!disk.failed) return disk.replicas;
  const auto counted = dependents_.find(server.id);
  return counted != dependents_.end() && HasReported(server) ? counted->second : std::max<uint64_t>(1, disk.replicas);
}

void DiskDrains::NoteObstacle(ServerId server, std::string text) {
  const ServerEntry* entry = servers_.registry().Find(server);
  if (!entry || entry->marks.draining_disks.empty()) return;
  uint64_t left = 0;
  for (const DiskState& disk : entry->disks) left += LeftOn(*entry, disk);
  Obstacle& known = obstacles_[server];
  if (left < known.left || Now() - known.last > kObstacleRecurs) known = {.left = left, .since = Now()};
  known.text = std::move(text);
  known.last = Now();
}

Task<void> DiskDrains::LookAtFailed() {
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
        "it has failed, and may hold last copies, or the only spare ones: keep it, and start or add chunkservers, or make it work and restart its chunkserver");
  }
}

void DiskDrains::Fill(const ServerEntry& server, pb::BalancedServer* out) const {
  const auto found = obstacles_.find(server.id);
  const bool stuck = found != obstacles_.end() && Now() - found->second.last <= kObstacleRecurs &&
                     found->second.last - found->second.since >= kObstacleLasts;
  for (const DiskState& disk : server.disks) {
    if (!server.marks.draining_disks.contains(disk.path)) continue;
    pb::DrainingDisk* draining = out->add_draining_disks();
    draining->set_path(disk.path);
    draining->set_used_bytes(disk.used);
    draining->set_replicas(LeftOn(server, disk));
    if (stuck && draining->replicas() > 0) draining->set_obstacle(found->second.text);
  }
}

}  // namespace shoal::meta
