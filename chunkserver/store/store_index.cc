// The part of ReplicaStore that finds and lists replicas in the indexes of the disks, and makes and releases Replicas.
#include <malloc.h>

#include <algorithm>

#include "chunkserver/replica/part_label.h"
#include "chunkserver/store/store.h"

namespace shoal {
namespace {

constexpr uint64_t kWorthTrimming = 1024;  // of ReplicaStore::freed_

// Unless this process has synced it, what an earlier one wrote to it, and its name, may not be durable.
std::shared_ptr<Replica> Revive(Disk& disk, const IndexEntry& entry) {
  auto replica = std::make_shared<Replica>(entry.chunk, entry.instance, disk);
  replica->part = entry.part().number;
  replica->version = entry.version;
  replica->changes = entry.synced ? 0 : 1;
  replica->name_synced = entry.synced;
  if (entry.ordered) replica->order.StartAt(entry.version, entry.numbering, entry.applied);
  if (!entry.is_part) replica->order.RaiseFence(entry.fence);
  return replica;
}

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

// The shard's lock is held. Where two disks have that name, it is always the first one's.
std::shared_ptr<Replica> ReplicaStore::FindIn(Shard& shard, const Name& name) {
  if (const auto live = shard.replicas.find(name); live != shard.replicas.end()) return live->second;
  for (const auto& disk : disks_) {
    const std::optional<IndexEntry> entry = disk->index().Find(name);
    if (entry && entry->listed) return shard.replicas.emplace(name, Revive(*disk, *entry)).first->second;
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
  std::lock_guard lock(shard.mutex);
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

// The shard's lock and the replica's are held, and nobody else has it. True: the index has all that Revive needs.
bool ReplicaStore::PutToRest(Replica& replica) {
  const bool sound = !replica.bad && !replica.damaged && !replica.in_doubt && !replica.all_in_doubt;
  const bool busy = replica.applying || replica.recovering || replica.cleaning || !replica.idle_waiters.empty();
  const std::optional<WriteOrder::Rest> rest = replica.order.AtRest();
  if (!replica.exists || replica.dropped || replica.set_aside || !sound || busy || !rest) return false;
  if (replica.order.known() && replica.suspect()) return false;  // its file may have another version than its order
  replica.disk.index().Update(replica.name(), [&](IndexEntry& entry) {
    entry.synced = replica.changes == replica.synced_changes && replica.name_synced;
    if (entry.is_part) return;
    entry.ordered = replica.order.known();
    entry.numbering = rest->numbering;
    entry.applied = rest->applied;
    entry.fence = rest->fence;
  });
  return true;
}

// The lists of open, dirty and cleanable replicas hold theirs, too.
void ReplicaStore::ReleaseIdle(size_t share) {
  size_t released = 0;
  for (size_t done = 0; done < shards_.size(); done += share) {
    Shard& shard = shards_[next_shard_++ % shards_.size()];
    std::lock_guard lock(shard.mutex);
    released += std::erase_if(shard.replicas, [](const auto& live) {
      if (live.second.use_count() > 1) return false;
      std::lock_guard replica_lock(live.second->mutex);
      return !live.second->file && PutToRest(*live.second);
    });
  }
  freed_ += released;
  // What was freed lies between the leaves of the index, where malloc keeps it. A busy server needs it again.
  if (released == 0 && freed_ >= kWorthTrimming && freed_.exchange(0) > 0) malloc_trim(0);
}

void ReplicaStore::LetGo(std::shared_ptr<Replica> replica) {
  std::shared_ptr<ReplicaFile> closing;  // closed when no lock is held
  std::lock_guard lock(mutex_);
  const auto open = std::find(open_.rbegin(), open_.rend(), replica);
  Shard& shard = ShardOf(replica->chunk);
  std::lock_guard shard_lock(shard.mutex);
  const auto live = shard.replicas.find(replica->name());
  const long ours = 2 + (open != open_.rend() ? 1 : 0);  // the shard, the list of open files, the caller
  if (live == shard.replicas.end() || live->second != replica || replica.use_count() != ours) return;
  std::lock_guard replica_lock(replica->mutex);
  const bool as_revived = replica->synced_changes == 0 && replica->changes == (replica->name_synced ? 0 : 1);
  if (!as_revived || replica->file.use_count() > 1 || !PutToRest(*replica)) return;
  closing = std::move(replica->file);
  if (open != open_.rend()) open_.erase(std::next(open).base());
  shard.replicas.erase(live);
}

uint64_t ReplicaStore::Digest(uint32_t bucket) const {
  uint64_t digest = 0;
  for (const auto& disk : disks_) digest += disk->failed() ? 0 : disk->index().Digest(bucket);
  return digest;
}

std::vector<pb::ReplicaReport> ReplicaStore::Bucket(const Disk& disk, uint32_t bucket) const {
  std::vector<pb::ReplicaReport> reports;
  for (ReplicaIndex::Cursor cursor(disk.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    if (InventoryBucket(entry->chunk) == bucket % kInventoryBuckets) reports.push_back(ReportOfEntry(disk, *entry));
  }
  return reports;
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
