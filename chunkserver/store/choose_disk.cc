// The part of ReplicaStore that says which disk gets a new replica.
#include <algorithm>
#include <random>

#include "chunkserver/store/store.h"

namespace shoal {
namespace {

constexpr std::chrono::duration<double> kUsualRequest = 100ms;  // the longest that a request normally takes

// Returns the disk's weight in the random choice for a new replica. The weight is proportional to free bytes, so that
// all disks fill up at the same time. It is divided by the square of the disk's overload, which is the larger of:
// - its queued and running requests, relative to the number that it runs at once;
// - the age of its oldest running request, relative to kUsualRequest. This detects a hung disk before its queue grows.
double WeightOfDisk(const Disk& disk) {
  DiskQueue& work = disk.work();
  const double queue = static_cast<double>(work.size()) / static_cast<double>(work.depth());
  const double delay = work.size() > 0 ? work.LongestRunning() / kUsualRequest : 0;
  const double crowd = std::max({1.0, queue, delay});
  return (static_cast<double>(disk.Available()) + 1) / (crowd * crowd);
}

Disk* DrawDisk(const std::vector<Disk*>& disks) {
  if (disks.size() == 1) return disks.front();
  thread_local std::mt19937_64 random{std::random_device{}()};
  std::vector<double> weights;
  for (const Disk* disk : disks) weights.push_back(WeightOfDisk(*disk));
  return disks[std::discrete_distribution<size_t>(weights.begin(), weights.end())(random)];
}

}  // namespace

Result<Disk*> ReplicaStore::ChooseDisk(uint64_t bytes, UseReserve use, ChunkId chunk) {
  std::vector<Disk*> staying, draining;
  Error why{ErrorCode::kIo, "all data directories of this server have failed"};
  for (const auto& disk : disks_) {
    if (disk->failed()) continue;
    Status room = disk->CheckSpace(ReplicaFile::kFormatBytes + bytes, use);
    if (room) room = disk->CheckInodes();
    if (room) room = disk->CheckNotDrained();
    if (room) (disk->draining() ? draining : staying).push_back(disk.get());
    else why = room.error();
  }
  const std::vector<Disk*>& usable = staying.empty() ? draining : staying;
  if (usable.empty()) return Fail(std::move(why));
  if (chunk && usable.size() > 1 && HasChunk(chunk)) return std::ranges::max(usable, {}, &Disk::FreeShare);
  return DrawDisk(usable);
}

}  // namespace shoal
