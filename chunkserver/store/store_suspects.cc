// The part of ReplicaStore that finds replicas which may be old.
#include <fmt/format.h>

#include "chunkserver/store/store.h"

namespace shoal {

bool Replica::suspect() const { return part == 0 && disk.history().suspects().Has(name()); }

size_t ReplicaStore::SuspectAll(Disk& disk) {
  size_t count = 0;
  Suspects& suspects = disk.history().suspects();
  for (ReplicaIndex::Cursor cursor(disk.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    // Until it is added: one that is erased meanwhile would stay for ever.
    std::lock_guard lock(ShardOf(entry->chunk).mutex);
    const IndexEntry now = disk.index().Find(entry->name()).value_or(IndexEntry());
    if (!now.listed || now.is_part) continue;
    suspects.Add({now.name()});
    ++count;
  }
  return count;
}

// After an ordinary kill or power cut such a replica is in doubt anyway, or the write never reached it.
void ReplicaStore::DoubtTouched(Disk& disk, ChunkId chunk) {
  for (const IndexEntry& entry : disk.index().OfChunk(chunk)) {
    const std::shared_ptr<Replica> replica = FindOn(disk, entry.name());
    if (!replica) continue;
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

// A lower one than is known: somebody has written an older copy over the closed file. Or its newer state page is
// damaged. Or DIR/index has seen it cleaned, which a power cut has undone.
void ReplicaStore::CheckSequence(const Replica& replica, const ReplicaFile& file) {
  const uint32_t sequence = file.sequence();
  IndexEntry known;
  replica.disk.index().Update(replica.name(), [&](IndexEntry& entry) {
    known = entry;
    entry.sequence = sequence;
    entry.unverified = false;
  });
  if (sequence >= known.sequence || file.header_damaged()) return;
  const bool undone = known.unverified && file.dirty_regions().any() && file.header().version == known.version &&
                      !replica.disk.index_file().WasChanged(replica.name());
  if (!undone) Suspect(replica);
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
      MarkBad(replica, {ErrorCode::kNoReplica, "its pack is missing, or was replaced by another file"});
  }
}

}  // namespace shoal
