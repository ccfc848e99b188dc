// The methods of ReplicaStore that find replicas which may be outdated copies.
#include <fmt/format.h>

#include "chunkserver/store/store.h"

namespace shoal {

size_t ReplicaStore::SuspectAll(Disk& disk) {
  size_t count = 0;
  Suspects& suspects = disk.history().suspects();
  for (ReplicaIndex::Cursor cursor(disk.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    // Hold the lock from the check to the Add. Otherwise a replica deleted in between would stay on the list forever.
    const MutexLock lock(ShardOf(entry->chunk).mutex);
    const IndexEntry now = disk.index().Find(entry->name()).value_or(IndexEntry());
    if (!now.listed || now.is_part) continue;
    suspects.Add({now.name()});
    ++count;
  }
  return count;
}

void ReplicaStore::ForgetAll(Disk& disk) {
  for (ReplicaIndex::Cursor cursor(disk.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    if (const std::shared_ptr<Replica> replica = FindOn(disk, entry->name())) Forget(replica);
  }
}

// Marks the chunk's replicas on `disk` as needing a recovery. The metaserver lists the chunk as written just before
// this server crashed, so they may lack that write. This adds little work: a replica that the write did reach needs a
// recovery after the crash anyway.
void ReplicaStore::DoubtTouched(Disk& disk, ChunkId chunk) {
  for (const IndexEntry& entry : disk.index().OfChunk(chunk)) {
    const std::shared_ptr<Replica> replica = FindOn(disk, entry.name());
    if (!replica) continue;
    (void)Load(replica);
    Trust::DoubtTouched(*replica);
  }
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
  for (const Name& name : disk.packs().FindLost()) {
    if (const std::shared_ptr<Replica> replica = FindOn(disk, name))
      trust_.MarkBad(replica, {ErrorCode::kNoReplica, "its pack is missing, or was replaced by another file"});
  }
}

}  // namespace shoal
