// Which replicas should lie on another disk of this server. The metaserver has them copied there
// (metaserver/balance/mover.h).
#include <algorithm>

#include "chunkserver/store/store.h"
#include "common/cluster/fill.h"

namespace shoal {
namespace {

constexpr double kUneven = 0.02;    // of their capacity: disks may differ so much
constexpr size_t kFromFullest = 8;  // told at once, for evenness

double Fill(const pb::DiskReport& disk, uint64_t more) {
  return disk.capacity_bytes()
             ? static_cast<double>(disk.used_bytes() + more) / static_cast<double>(disk.capacity_bytes())
             : 1;
}

// With its fill as its used bytes, unless it shares a file system: moves within one don't change how full that is.
pb::DiskReport ReportForBalance(const Disk& disk, const std::vector<std::unique_ptr<Disk>>& all) {
  pb::DiskReport report = disk.Report();
  auto is_there = [&](const auto& other) { return other->Report().file_system() == report.file_system(); };
  if (std::ranges::count_if(all, is_there) == 1) report.set_used_bytes(DiskUsage::Of(report).filled());
  return report;
}

}  // namespace

void ReplicaStore::SetDraining(const std::vector<std::string>& paths) {
  for (const auto& disk : disks_) disk->SetDraining(std::ranges::find(paths, disk->path()) != paths.end());
}

// Those of the first shards from there on.
void ReplicaStore::AddLeaving(const Disk& disk, uint64_t from, size_t count,
                              std::vector<std::pair<ChunkId, InstanceId>>* leaving) const {
  for (size_t i = 0; i < shards_.size(); ++i) {
    const Shard& shard = shards_[(from + i) % shards_.size()];
    std::lock_guard lock(shard.mutex);
    for (const auto& [chunk, entry] : shard.entries) {
      if (disks_[entry.disk].get() != &disk || entry.bad) continue;
      if (count-- == 0) return;
      leaving->emplace_back(chunk, entry.instance);
    }
  }
}

std::vector<std::pair<ChunkId, InstanceId>> ReplicaStore::Leaving(size_t max, uint64_t random) const {
  std::vector<std::pair<ChunkId, InstanceId>> leaving;
  const Disk *fullest = nullptr, *emptiest = nullptr;
  pb::DiskReport full, empty;  // of these
  for (const auto& disk : disks_) {
    if (disk->failed()) continue;
    pb::DiskReport report = ReportForBalance(*disk, disks_);
    if (disk->draining()) {
      if (report.replicas() > 0 && leaving.size() < max) AddLeaving(*disk, random, max - leaving.size(), &leaving);
      continue;
    }
    if (report.replicas() > 0 && (!fullest || Fill(report, 0) > Fill(full, 0))) fullest = disk.get(), full = report;
    if (!emptiest || Fill(report, 0) < Fill(empty, 0)) emptiest = disk.get(), empty = report;
  }
  if (!leaving.empty() || !fullest || fullest == emptiest) return leaving;
  // Even if the largest chunk goes, the one that gets it must not be fuller than the other then.
  bool uneven = Fill(full, 0) - Fill(empty, 2 * kChunkSize) > kUneven;
  if (uneven) AddLeaving(*fullest, random, 1 + random % kFromFullest, &leaving);
  return leaving;
}

}  // namespace shoal
