// The part of ReplicaStore that finds replicas which may be old.
#include <fmt/format.h>

#include "chunkserver/store/store.h"

namespace shoal {

bool Replica::suspect() const { return part == 0 && disk.history().suspects().Has(name()); }

size_t ReplicaStore::SuspectAll(Disk& disk) {
  size_t count = 0;
  for (const Shard& shard : shards_) {
    std::vector<Suspects::Name> names;
    std::lock_guard lock(shard.mutex);  // until they are added: one that is erased meanwhile would stay for ever
    for (const auto& [chunk, entry] : shard.entries) {
      if (disks_[entry.disk].get() == &disk && !entry.part) names.emplace_back(ChunkId{chunk}, entry.instance);
    }
    disk.history().suspects().Add(names);
    count += names.size();
  }
  return count;
}

// After an ordinary kill or power cut such a replica is in doubt anyway, or the write never reached it.
void ReplicaStore::DoubtTouched(Disk& disk, ChunkId chunk) {
  for (const std::shared_ptr<Replica>& replica : FindAll(disk, chunk)) {
    (void)Load(replica);
    if (replica->part) continue;
    std::lock_guard lock(replica->mutex);
    replica->all_in_doubt = replica->file && replica->file->in_doubt();
    if (!replica->all_in_doubt) disk.history().suspects().Add({replica->name()});
  }
}

// A state with a higher sequence is of a later write, whose note a power cut has taken. In a file that is in doubt the
// power cut may have taken the write.
void ReplicaStore::CheckLastWrite(const Replica& replica, ReplicaFile& file) {
  History& history = replica.disk.history();
  const std::optional<LastWrite> last = history.LastWriteOf(replica.name(), file.header().version);
  if (!last || file.Shows(*last).value_or(true)) return;
  if (!file.in_doubt() && file.sequence() <= last->sequence) Suspect(replica);
}

uint32_t ReplicaStore::ExchangeSequence(const Replica& replica, uint32_t sequence) {
  Shard& shard = ShardOf(replica.chunk);
  std::lock_guard lock(shard.mutex);
  Entry* entry = FindEntry(shard, replica.chunk, replica.instance);
  return entry ? std::exchange(entry->sequence, sequence) : 0;
}

void ReplicaStore::Suspect(const Replica& replica) {
  if (replica.part) return;
  History& history = replica.disk.history();
  const bool told = replica.suspect();
  history.suspects().Add({replica.name()});
  if (told) return;
  history.Tell(fmt::format(
      "{}: the replica of chunk {:016x} was put back or changed by somebody else. It is not used until it has been compared with other copies",
      replica.disk.path(), replica.chunk.value));
}

uint64_t ReplicaStore::LastNoted(Replica& replica, ReplicaFile& file) {
  std::shared_lock io(replica.io);
  const std::optional<LastWrite> last = replica.disk.history().LastWriteOf(replica.name(), file.header().version);
  const bool shown = last && (file.Shows(*last).value_or(false) || replica.disk.settled().contains(replica.name()));
  if (file.overwritten()) Suspect(replica);
  return shown ? last->number : 0;
}

Status ReplicaStore::CheckTrusted(const std::shared_ptr<Replica>& replica, const ReplicaFile& file) {
  if (file.overwritten() && replica->part) {
    Error why{ErrorCode::kCorrupt, "somebody else has changed the part's checksum table"};
    MarkBad(replica, why);
    return Fail(std::move(why));
  }
  if (file.overwritten()) Suspect(*replica);
  if (!replica->suspect()) return {};
  Error why{ErrorCode::kNotReady, "the replica may be an old copy, until it has been compared with the others"};
  ReportDoubt(replica, why);
  return Fail(std::move(why));
}

ChunkVersion ReplicaStore::VersionOf(ChunkId chunk, InstanceId instance) {
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  const Entry* entry = FindEntry(shard, chunk, instance);
  return entry ? entry->version : ChunkVersion();
}

void ReplicaStore::Watch(Disk& disk) {
  History& history = disk.history();
  if (disk.failed()) return;
  const History::Fate fate = history.Look();
  const bool swapped = fate != History::Fate::kUntouched && disk.WasSwapped();
  if (swapped || fate == History::Fate::kPutBack) {
    const size_t count = SuspectAll(disk);
    if (swapped) return disk.Note({ErrorCode::kIo, "it was deleted, unmounted or replaced while it was in use"});
    history.Tell(fmt::format(
        "{} was written over with a copy while it was in use. Its {} replicas are not used until they have been compared with other copies",
        disk.path(), count));
  }
  history.Upkeep(fate);
  for (const auto& [chunk, instance] : disk.packs().FindLost()) {
    if (const std::shared_ptr<Replica> replica = Find(chunk, instance))
      MarkBad(replica, {ErrorCode::kNoReplica, "its pack is missing, or was replaced by another file"});
  }
}

}  // namespace shoal
