// Chooses the replicas that should move to another disk of this server. Heartbeats report them, and the metaserver
// orders the moves (metaserver/balance/mover.h).
#include <algorithm>

#include "chunkserver/store/store.h"
#include "common/base/test_cap.h"
#include "common/cluster/fill.h"

namespace shoal {
namespace {

constexpr double kUneven = 0.02;    // disks are rebalanced if their fill ratios differ by more than this
constexpr size_t kFromFullest = 8;  // most replicas per call that are proposed for a move off the fullest disk
// Extra index entries to read per call, so that bad replicas can be skipped.
const size_t kBadPassed = TestCap<size_t>(256);

double Fill(const pb::DiskReport& disk, uint64_t more) {
  return disk.capacity_bytes()
             ? static_cast<double>(disk.used_bytes() + more) / static_cast<double>(disk.capacity_bytes())
             : 1;
}

// Returns the disks' reports, with used_bytes set to the figure to balance by. Normally that is DiskUsage::filled.
// Directories that share a file system keep the size of their own replicas, because moves between them don't change how
// full the file system is.
std::vector<pb::DiskReport> ReportsForBalance(const std::vector<std::unique_ptr<Disk>>& disks) {
  std::vector<pb::DiskReport> reports;
  for (const auto& disk : disks) reports.push_back(disk->Report());
  for (pb::DiskReport& report : reports) {
    if (std::ranges::count(reports, report.file_system(), &pb::DiskReport::file_system) == 1)
      report.set_used_bytes(DiskUsage::Of(report).filled());
  }
  return reports;
}

// Appends up to `count` of the disk's replicas to `leaving`, skipping bad ones. Takes consecutive index entries from a
// random start, and wraps around at the end.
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
  // If a draining disk has only bad replicas to offer, propose one anyway. Its move fails, and the error shows why the
  // drain does not finish.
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
  pb::DiskReport full, empty;  // the reports of `fullest` and `emptiest`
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
  // Allow a margin of two full chunks, so that no move makes the receiving disk fuller than the source.
  bool uneven = Fill(full, 0) - Fill(empty, 2 * kChunkSize) > kUneven;
  if (uneven) AddLeaving(*fullest, random, 1 + random % kFromFullest, &leaving);
  return leaving;
}

}  // namespace shoal
