#include "chunkserver/store/syncer.h"

#include "chunkserver/disk/disk_error.h"
#include "common/base/log.h"
#include "common/os/device.h"

namespace shoal {
namespace {

constexpr size_t kSyncFilesOneByOne = 64;  // above this many dirty files, use one syncfs instead of a sync per file

void WarnUnless(const Disk& disk, const Status& synced) {
  if (!synced) LogWarning("{}: {}", disk.path(), synced.error().message);
}

}  // namespace

Status Syncer::Sync(const Held& replica, ChunkVersion version) {
  TRY(open_(replica));
  std::lock_guard sync(replica->sync);
  TRY(replica->Check(ReplicaUse::kSync, version));
  const Replica::Unsynced due = replica->unsynced();
  if (!due.data && !due.name) return {};
  if (!due.file) return Fail(ErrorCode::kNotReady, "the replica's file was just closed: try again");
  TRY(trust_.CheckTrusted(replica, *due.file));
  if (due.file->in_doubt()) {  // the file may have lost writes, which a sync can't bring back
    Error why{ErrorCode::kNotReady, "the replica needs a recovery, as the server was killed or lost power"};
    trust_.ReportDoubt(replica, why);
    return Fail(std::move(why));
  }
  Status status = due.file->Sync(due.through);
  metrics_.syncs.Add();
  metrics_.sync_latency.Record(std::chrono::steady_clock::now() - due.at);
  // After a failed sync the kernel may have discarded the dirty pages, so the file may not hold what was written.
  if (!status) trust_.MarkBad(replica, status.error());
  if (status && due.name) status = SyncName(replica);
  if (status) replica->Synced(due);
  return status;
}

Status Syncer::SyncName(const Held& replica) {
  Disk& disk = replica->disk;
  if (disk.packs().Has(replica->name())) return {};
  Status status = OfDisk(disk.files().SyncDirectory(disk.ReplicaDirectory(replica->chunk)));
  if (!status && !IsScarcity(status.error().code)) trust_.MarkBad(replica, status.error());
  return status;
}

void Syncer::SyncSoon(Disk& disk) {
  if (stopping_ || !disk.BeginTidying()) return;
  disk.syncs().Push([this, &disk] {
    WarnUnless(disk, SyncDisk(disk));
    disk.EndTidying();
  });
}

bool Syncer::CleanIdle(Disk& disk, Duration idle) {
  const std::vector<Held> due = disk.Cleanable(idle);
  return !due.empty() && std::ranges::all_of(due, [this](const Held& replica) { return Clean(replica); });
}

Status Syncer::Finish(Disk& disk) {
  TRY(SyncDisk(disk));
  while (CleanIdle(disk, Duration{0})) continue;
  return {};
}

// Clears the on-disk flags that mark parts of a replica as being written, now that it is synced. Returns false if
// space, memory or descriptors ran out; the replica is then queued for another try.
bool Syncer::Clean(const Held& replica) {
  if (!replica->disk.RemoveCleanable(*replica)) return true;  // already cleaned, as when its file was closed
  const Status opened = open_(replica);
  const Status cleaned = opened ? CleanFile(*replica) : opened;
  if (cleaned) return true;
  if (IsScarcity(cleaned.error().code)) {
    replica->disk.AddCleanable(replica);
    return false;
  }
  // A disk that has become read-only has not harmed the replica's data, so record that error against the disk only.
  if (cleaned.error().code == ErrorCode::kReadOnly) replica->disk.Note(cleaned.error());
  else if (opened) trust_.MarkBad(replica, cleaned.error());
  return true;
}

Status Syncer::CleanFile(Replica& replica) {
  std::lock_guard sync(replica.sync);
  std::shared_lock io(replica.io);
  const Replica::Unsynced due = replica.unsynced();
  if (due.data || replica.disk.read_only() || !replica.Check(ReplicaUse::kSync)) return {};
  if (!due.file) return Fail(ErrorCode::kOverloaded, "the limit of open files is reached");
  ReplicaFile& file = *due.file;
  // If the file was reopened after its last sync, the new ReplicaFile doesn't know of that sync, so tell it.
  if (!file.unsynced() && !file.in_doubt()) file.Synced(due.through);
  // The file may have been synced by a syncfs while it was in use. It then still counts some regions as unsynced, and
  // would not clear their dirty flags. So sync this file again.
  if (file.written_regions().any()) {
    io.unlock();
    TRY(file.Sync(due.through));
    io.lock();
  }
  return file.Clean();
}

// If other clients are reading from the disk, queues the replica's sync as disk work of the client that last wrote it,
// so that the sync uses that client's share of the disk. Returns whether the sync is queued.
bool Syncer::AwaitsTurn(const Held& replica) {
  const Requester writer = replica->writer();
  if (!replica->disk.work().OthersRead(writer)) return false;
  if (!replica->BeginTurn()) return true;
  replica->disk.work().ToSync(writer).Push([this, replica] {
    WarnUnless(replica->disk, SyncMany(replica->disk, {replica}));
    if (!stopping_) Clean(replica);
    replica->EndTurn();
  });
  return true;
}

void Syncer::WriteBack(Disk& disk, Duration age) {
  std::vector<Held> waiting = disk.DirtySince(age);
  // With this many replicas, one syncfs is used, which syncs every file anyway. So count the more recently written
  // replicas as synced too, which postpones the next syncfs.
  if (waiting.size() > kSyncFilesOneByOne) waiting = disk.DirtyReplicas();
  if (waiting.size() <= kSyncFilesOneByOne && disk.work().depth() < kSolidDepth)
    std::erase_if(waiting, [this](const Held& replica) { return AwaitsTurn(replica); });
  WarnUnless(disk, SyncMany(disk, waiting));
  for (const Held& replica : waiting) {
    if (stopping_) return;
    Clean(replica);
  }
}

Status Syncer::SyncMany(Disk& disk, const std::vector<Held>& dirty) {
  if (dirty.size() > kSyncFilesOneByOne) {
    Status swept = Sweep(disk, dirty);
    if (swept || swept.error().code != ErrorCode::kNotSupported) return swept;
  }
  Status result;
  for (const auto& replica : dirty) {
    Status status = Sync(replica);
    bool gone = !status && status.error().code == ErrorCode::kNoReplica;
    if (!status && !gone) result = status;
  }
  return result;
}

Status Syncer::Sweep(Disk& disk, const std::vector<Held>& dirty) {
  struct Before {
    Replica& replica;
    Replica::Unsynced due;
    uint64_t edits;
  };
  const MutexLock sweeping(disk.sweeping());
  // Holds the I/O error of a replica that has failed already, for example in another thread's syncfs just before.
  Status lost;
  std::vector<Before> before;
  for (const Held& replica : dirty) {
    if (Status good = replica->Check(ReplicaUse::kSync); !good && good.error().code == ErrorCode::kIo) lost = good;
    const Replica::Unsynced due = replica->unsynced();
    before.push_back({*replica, due, due.file ? due.file->edits() : 0});
  }
  Status status = disk.SyncFileSystem();
  if (!status && status.error().code == ErrorCode::kNotSupported) return status;
  if (!status) {
    disk.Note(status.error());
    for (const Held& replica : disk.DirtyReplicas()) {
      if (replica->unsynced().data) trust_.MarkBad(replica, status.error());
    }
    return status;
  }
  for (const auto& [replica, due, edits] : before) {
    std::unique_lock sync(replica.sync, std::try_to_lock);
    std::shared_lock io(replica.io, std::try_to_lock);
    const Replica::File& file = due.file;
    // Skip a replica that may have lost writes in a crash: the syncfs has not brought them back.
    if (replica.needs_recovery() || (file && file->in_doubt())) continue;
    // If the file is idle and unchanged since before the syncfs, mark it as synced, so that CleanFile need not sync it
    // again.
    const bool quiet = sync.owns_lock() && io.owns_lock() && file && replica.file() == file && file->edits() == edits;
    if (quiet) file->Synced(replica.position().applied);
    replica.Synced(due);
  }
  return lost;
}

}  // namespace shoal
