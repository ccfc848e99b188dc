// The methods of ReplicaStore that find and list replicas in the disks' indexes, and create and free Replica objects.
#include <malloc.h>

#include <algorithm>

#include "chunkserver/replica/part_label.h"
#include "chunkserver/store/store.h"

namespace shoal {
namespace {

constexpr uint64_t kWorthTrimming = 1024;  // call malloc_trim only once the memory of this many replicas was freed

pb::ReplicaReport ReportOfEntry(const Disk& disk, const IndexEntry& entry) {
  pb::ReplicaReport report;
  report.set_chunk(entry.chunk.value);
  report.set_version(entry.version.value);
  report.set_instance(entry.instance.value);
  report.set_bad(entry.bad || disk.failed());
  report.set_part(entry.part().number);
  if (entry.is_part) *report.mutable_coding() = CodingOf(entry.part());
  return report;
}

}  // namespace

// Returns the Replica object for `name`, creating it from a disk's index if needed, or null. If two disks have the
// name, the first disk wins. Requires the shard's lock.
std::shared_ptr<Replica> ReplicaStore::FindIn(Shard& shard, const Name& name) {
  if (const auto live = shard.replicas.find(name); live != shard.replicas.end()) return live->second;
  for (const auto& disk : disks_) {
    const std::optional<IndexEntry> entry = disk->index().Find(name);
    if (entry && entry->listed)
      return shard.replicas.emplace(name, std::make_shared<Replica>(*disk, *entry)).first->second;
  }
  return nullptr;
}

InstanceId ReplicaStore::NewestWhole(ChunkId chunk) const {
  InstanceId newest;
  for (const auto& disk : disks_) {
    for (const IndexEntry& entry : disk->index().OfChunk(chunk)) {
      if (!entry.is_part) newest = std::max(newest, entry.instance);
    }
  }
  return newest;
}

std::shared_ptr<Replica> ReplicaStore::Find(ChunkId chunk, InstanceId instance) {
  Shard& shard = ShardOf(chunk);
  const MutexLock lock(shard.mutex);
  return FindIn(shard, {chunk, instance ? instance : NewestWhole(chunk)});
}

std::shared_ptr<Replica> ReplicaStore::FindOn(const Disk& disk, const Name& name) {
  std::shared_ptr<Replica> replica = Find(name.first, name.second);
  return replica && &replica->disk == &disk && replica->name() == name ? replica : nullptr;
}

bool ReplicaStore::HasChunk(ChunkId chunk) const {
  return std::ranges::any_of(disks_, [&](const auto& disk) { return !disk->index().OfChunk(chunk).empty(); });
}

bool ReplicaStore::Has(const Disk& disk, ChunkId chunk, InstanceId instance) const {
  return disk.index().Has({chunk, instance});
}

ChunkVersion ReplicaStore::VersionOf(ChunkId chunk, InstanceId instance) {
  for (const auto& disk : disks_) {
    const std::optional<IndexEntry> entry = disk->index().Find({chunk, instance});
    if (entry && entry->listed) return entry->version;
  }
  return {};
}

// Frees the unused Replica objects in one `share`-th of the shards, continuing after the previous call. A replica that
// is open, unsynced or waiting to have its dirty flags cleared is still referenced by a list, and so is kept.
void ReplicaStore::ReleaseIdle(size_t share) {
  size_t released = 0;
  for (size_t done = 0; done < shards_.size(); done += share) {
    Shard& shard = shards_[next_shard_++ % shards_.size()];
    const MutexLock lock(shard.mutex);
    released += std::erase_if(shard.replicas, [](const auto& live) {
      return live.second.use_count() == 1 && !live.second->file() && live.second->PutToRest();
    });
  }
  freed_ += released;
  // malloc does not give the freed memory back to the system, because it lies between live allocations. So call
  // malloc_trim, but only after a pass that freed nothing: a busy server would need the memory again.
  if (released == 0 && freed_ >= kWorthTrimming && freed_.exchange(0) > 0) malloc_trim(0);
}

void ReplicaStore::LetGo(std::shared_ptr<Replica> replica) {
  open_.RemoveIf(replica, [&](bool listed) {
    Shard& shard = ShardOf(replica->chunk);
    const MutexLock lock(shard.mutex);
    const auto live = shard.replicas.find(replica->name());
    // The references if nobody else uses it: the shard's, this call's, and open_'s if `listed`.
    const long ours = listed ? 3 : 2;
    if (live == shard.replicas.end() || live->second != replica || replica.use_count() != ours) return false;
    if (!replica->was_only_read() || !replica->PutToRest()) return false;
    shard.replicas.erase(live);
    return true;
  });
}

std::vector<pb::ReplicaReport> ReplicaStore::ListFrom(ChunkId from, size_t max) const {
  std::vector<ReplicaIndex::Cursor> cursors;
  for (const auto& disk : disks_) cursors.emplace_back(disk->index(), Name{from, InstanceId()}, max);
  const auto is_before = [](const ReplicaIndex::Cursor& a, const ReplicaIndex::Cursor& b) {
    return a.entry() && (!b.entry() || a.entry()->name() < b.entry()->name());
  };
  std::vector<pb::ReplicaReport> reports;
  while (!cursors.empty() && max > 0) {
    const auto first = std::ranges::min_element(cursors, is_before);
    const IndexEntry* entry = first->entry();
    if (!entry || (reports.size() >= max && entry->chunk.value != reports.back().chunk())) break;
    reports.push_back(ReportOfEntry(*disks_[static_cast<size_t>(first - cursors.begin())], *entry));
    first->Next();
  }
  return reports;
}

}  // namespace shoal
