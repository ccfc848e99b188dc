// Which replicas should lie on another disk of this server. The metaserver has them copied there
// (metaserver/balance/mover.h).
#include <algorithm>

#include "chunkserver/store/store.h"
#include "common/base/test_cap.h"
#include "common/cluster/fill.h"

namespace shoal {
namespace {

constexpr double kUneven = 0.02;                 // of their capacity: disks may differ so much
constexpr size_t kFromFullest = 8;               // told at once, for evenness
const size_t kBadPassed = TestCap<size_t>(256);  // in search of others, by one call

double Fill(const pb::DiskReport& disk, uint64_t more) {
  return disk.capacity_bytes()
             ? static_cast<double>(disk.used_bytes() + more) / static_cast<double>(disk.capacity_bytes())
             : 1;
}

// With their fills as their used bytes, unless they share a file system: moves within one don't change how full that
// is.
std::vector<pb::DiskReport> ReportsForBalance(const std::vector<std::unique_ptr<Disk>>& disks) {
  std::vector<pb::DiskReport> reports;
  for (const auto& disk : disks) reports.push_back(disk->Report());
  for (pb::DiskReport& report : reports) {
    if (std::ranges::count(reports, report.file_system(), &pb::DiskReport::file_system) == 1)
      report.set_used_bytes(DiskUsage::Of(report).filled());
  }
  return reports;
}

// Neighbours in the index, from a random one on, and round its end.
void AddLeaving(const Disk& disk, uint64_t random, size_t count, std::vector<ReplicaIndex::Name>* leaving) {
  const ReplicaIndex::Name from = disk.index().Sample(random);
  const size_t wanted = count + kBadPassed;
  std::vector<IndexEntry> entries = disk.index().From(from, wanted);
  for (const IndexEntry& entry : disk.index().From({}, wanted - entries.size())) {
    if (entry.name() < from) entries.push_back(entry);
  }
  for (const IndexEntry& entry : entries) {
    if (entry.bad) continue;
    if (count-- == 0) return;
    leaving->push_back(entry.name());
  }
  // The move that fails tells why the drain does not end.
  const bool all_bad = std::ranges::all_of(entries, [](const IndexEntry& entry) { return entry.bad; });
  if (disk.draining() && all_bad && !entries.empty()) leaving->push_back(entries.front().name());
}

}  // namespace

void ReplicaStore::SetDraining(const std::vector<std::string>& paths) {
  for (const auto& disk : disks_) disk->SetDraining(std::ranges::find(paths, disk->path()) != paths.end());
}

std::vector<std::pair<ChunkId, InstanceId>> ReplicaStore::Leaving(size_t max, uint64_t random) const {
  std::vector<std::pair<ChunkId, InstanceId>> leaving;
  const Disk *fullest = nullptr, *emptiest = nullptr;
  pb::DiskReport full, empty;  // of these
  const std::vector<pb::DiskReport> reports = ReportsForBalance(disks_);
  for (size_t i = 0; i < disks_.size(); ++i) {
    const std::unique_ptr<Disk>& disk = disks_[i];
    const pb::DiskReport& report = reports[i];
    if (disk->failed()) continue;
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
