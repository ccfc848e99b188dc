// The part of ReplicaStore that touches the disks: opening, making, syncing and deleting replica files.
#include <fmt/format.h>

#include "chunkserver/disk/device.h"
#include "chunkserver/disk/disk_error.h"
#include "chunkserver/store/store.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr size_t kSyncFilesOneByOne = 64;  // more dirty files than that: one syncfs
constexpr size_t kUnsyncedMore = 512;      // files with unsynced writes, open beyond the bound
constexpr int kCloseAttempts = 16;         // files looked at, at most, to find one that can be closed

class StopWatch {
 public:
  Duration elapsed() const { return std::chrono::steady_clock::now() - start_; }

 private:
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

}  // namespace

Status ReplicaStore::Load(const std::shared_ptr<Replica>& replica) {
  replica->touched.store(true, std::memory_order_relaxed);
  // Without `io`: reads that overlap may never leave it free.
  if (std::lock_guard lock(replica->mutex); replica->file) return {};
  std::unique_lock io(replica->io);
  {
    std::lock_guard lock(replica->mutex);
    if (replica->file) return {};
    if (replica->dropped || !replica->exists)
      return Fail(ErrorCode::kNoReplica, "this server has no replica of the chunk");
  }
  auto file = replica->disk.OpenReplica(replica->chunk, replica->instance, true);
  Result<std::unique_ptr<ReplicaFile>> loaded;
  if (!file) {
    loaded = Fail(file.error());
  } else if (!IsItsFile(replica->disk, replica->name(), **file)) {
    loaded = Fail(ErrorCode::kCorrupt, "the file was replaced by another one");
  } else {
    loaded = ReplicaFile::Load(std::move(*file), replica->chunk, replica->instance, cluster(), replica->disk.run());
  }
  if (!loaded) {
    io.unlock();
    Error why = loaded.error().code == ErrorCode::kNotFound
                    ? Error{ErrorCode::kNoReplica, "the replica's file is missing: " + loaded.error().message}
                    : replica->disk.JudgeUnreadable(replica->chunk, replica->instance, loaded.error());
    // Too many open files, no memory, ...: says nothing about the replica.
    bool lasting =
        IsBadReplica(why.code) || why.code == ErrorCode::kWrongCluster || why.code == ErrorCode::kNotSupported;
    if (lasting) MarkBad(replica, why);
    return Fail(std::move(why));
  }
  replica->disk.NoteReadable();
  if (const PartLabel& part = (*loaded)->header().part) {
    replica->part = part.number;
    NotePart(replica->disk, replica->name(), part);
  }
  if (Status complete = (*loaded)->Complete(); !complete) return complete;
  CheckLastWrite(*replica, **loaded);
  CheckSequence(*replica, **loaded);
  ChunkVersion version = (*loaded)->header().version;
  const bool damaged = (*loaded)->header_damaged();
  std::shared_ptr<ReplicaFile> opened = std::move(*loaded);
  {
    std::lock_guard lock(replica->mutex);
    replica->version = version;
    replica->file = opened;
  }
  io.unlock();
  if (damaged) {
    MarkDamaged(replica, {ErrorCode::kCorrupt, "the header or the state does not match its checksum"});
    Mend(replica, *opened);
  }
  NoteVersion(*replica, version);
  Opened(replica);
  return {};
}

Status ReplicaStore::CheckName(const Replica& replica, DiskFile& open) {
  auto unopened = [](const Error& why) {
    if (why.code != ErrorCode::kNotFound) return Fail(DiskError(why));
    return Fail(ErrorCode::kNoReplica, "the replica's file is missing: " + why.message);
  };
  if (const Packs::Name name{replica.chunk, replica.instance}; replica.disk.packs().Has(name)) {
    const Status named = replica.disk.packs().CheckName(name);
    return named ? named : unopened(named.error());
  }
  auto file = replica.disk.OpenReplica(replica.chunk, replica.instance, false);
  if (!file) return unopened(file.error());
  if ((*file)->Number() != open.Number()) {
    return Fail(ErrorCode::kCorrupt, "the file was replaced by another one");
  }
  Page page;
  auto n = (*file)->ReadDisk(0, page);
  if (!n && n.error().code == ErrorCode::kIo) return {};  // a damaged page, as others are (ReplicaFile::CheckPages)
  if (!n) return Fail(n.error());
  auto header = ReplicaHeader::Decode(page);
  if (*n < page.size() || !header || (header->chunk == replica.chunk && header->instance == replica.instance))
    return {};
  return Fail(ErrorCode::kCorrupt, fmt::format("the header belongs to chunk {:016x} instance {:x}", header->chunk.value,
                                               header->instance.value));
}

// Keeps the number of open files within bounds: the ones that nobody has used lately are closed. While something
// written is not synced, the file that is going to hear of an error stays open; too many of those are synced.
void ReplicaStore::Opened(const std::shared_ptr<Replica>& replica) {
  std::vector<Closing> closing;
  {
    std::lock_guard lock(mutex_);
    open_.push_back(replica);
    const bool far_too_many = open_.size() > open_files_ + kUnsyncedMore;
    for (int i = 0; open_.size() > open_files_ && i < kCloseAttempts; ++i) {
      std::shared_ptr<Replica> candidate = open_.front();
      open_.pop_front();
      std::unique_lock<std::shared_mutex> io;  // the caller may have its own
      if (candidate != replica) io = std::unique_lock(candidate->io, std::try_to_lock);
      std::lock_guard candidate_lock(candidate->mutex);
      if (!candidate->file) continue;
      bool used = candidate->touched.exchange(false) || candidate->file.use_count() > 1 || candidate->applying;
      bool unsynced = candidate->file->unsynced() && candidate->changes != candidate->synced_changes;
      if (unsynced) Tidy(candidate->disk);
      if (used || !io.owns_lock() || (unsynced && !far_too_many)) {
        open_.push_back(candidate);
      } else {
        closing.push_back({candidate, std::exchange(candidate->file, nullptr), std::move(io)});
      }
    }
  }
  for (Closing& one : closing) Close(std::move(one));
}

// It is cleaned before: later it would have to be opened and synced once more for that.
void ReplicaStore::Close(Closing one) {
  const Status cleaned = one.file->Clean();
  const uint32_t sequence = one.file->sequence();
  if (cleaned)
    one.replica->disk.index().Update(one.replica->name(), [&](IndexEntry& entry) { entry.sequence = sequence; });
  if (!cleaned || one.file->dirty_regions().any()) return;
  std::lock_guard lock(one.replica->mutex);
  one.replica->disk.RemoveCleanable(*one.replica);
}

void ReplicaStore::Tidy(Disk& disk) {
  if (!disk.BeginTidying()) return;
  disk.syncs().Push([this, &disk] {
    if (Status synced = SyncMany(disk, disk.DirtyReplicas()); !synced)
      LogWarning("{}: {}", disk.path(), synced.error().message);
    disk.EndTidying();
  });
}

Status ReplicaStore::CreateFile(const std::shared_ptr<Replica>& replica, uint32_t blocks) {
  Disk& disk = replica->disk;
  ReplicaHeader header{replica->chunk, replica->instance, replica->version, cluster()};
  const Packs::Name name{replica->chunk, replica->instance};
  const bool packed = IsSmall(blocks);
  auto file = OfDisk(packed ? disk.packs().Create(name, blocks)
                            : disk.files().Open(disk.ReplicaPath(name.first, name.second), Files::Mode::kCreate));
  if (!file) {
    disk.Note(file.error());
    return Fail(std::move(file).error());
  }
  FAULT_POINT("create:named");
  if (!packed) disk.TookInode();
  auto formatted = ReplicaFile::Format(std::move(*file), header, disk.run());
  if (!formatted) {
    disk.Note(formatted.error());
    if (Result<bool> gone = disk.RemoveReplica(name.first, name.second); !gone) LogWarning("{}", gone.error().message);
    return Fail(std::move(formatted).error());
  }
  FAULT_POINT("create:formatted");
  disk.AddUsed(packed ? kSlotBytes : ReplicaFile::kFormatBytes);
  IsItsFile(disk, name, (*formatted)->file());
  {
    std::lock_guard lock(replica->mutex);
    replica->exists = true;
    replica->name_synced = packed;
    replica->file = std::move(*formatted);
  }
  Opened(replica);
  return {};
}

Status ReplicaStore::Sync(const std::shared_ptr<Replica>& replica, ChunkVersion version) {
  TRY(Load(replica));
  std::lock_guard sync(replica->sync);
  const SteadyTime began = std::chrono::steady_clock::now();
  std::shared_ptr<ReplicaFile> file;
  uint64_t changes, bytes, through;
  bool name_synced;
  {
    std::lock_guard lock(replica->mutex);
    if (replica->bad) return Fail(*replica->bad);
    if (version && replica->version != version) {
      return Fail(ErrorCode::kVersionMismatch,
                  fmt::format("the replica of chunk {:016x} has version {}, not {}", replica->chunk.value,
                              replica->version.value, version.value));
    }
    if (replica->changes == replica->synced_changes && replica->name_synced) return {};
    if (!replica->file) return Fail(ErrorCode::kNotReady, "the replica's file was just closed: try again");
    file = replica->file;
    changes = replica->changes;
    bytes = replica->changed_bytes;
    through = replica->order.applied();
    name_synced = replica->name_synced;
  }
  TRY(CheckTrusted(replica, *file));
  if (file->in_doubt()) {  // what it lacks a sync would not bring back
    Error why{ErrorCode::kNotReady, "the replica needs a recovery, as the server was killed or lost power"};
    ReportDoubt(replica, why);
    return Fail(std::move(why));
  }
  StopWatch watch;
  Status status = file->Sync(through);
  metrics_.syncs.Add();
  metrics_.sync_latency.Record(watch.elapsed());
  if (!status) {
    // The kernel may have thrown the pages away: what the file holds now is not what was written.
    MarkBad(replica, status.error());
    return status;
  }
  if (!name_synced) {
    TRY(SyncName(replica));
  }
  std::lock_guard lock(replica->mutex);
  replica->synced_changes = std::max(replica->synced_changes, changes);
  replica->synced_bytes = std::max(replica->synced_bytes, bytes);
  replica->disk.SyncedSince(*replica, began);
  if (replica->synced_changes == replica->changes) replica->disk.RemoveDirty(*replica);
  replica->disk.AddCleanable(replica);
  return {};
}

void ReplicaStore::CleanIdle(Disk& disk, Duration idle) {
  for (const auto& replica : disk.TakeCleanable(idle)) CleanOne(replica);
}

void ReplicaStore::CleanOne(const std::shared_ptr<Replica>& replica) {
  {
    std::lock_guard lock(replica->mutex);
    if (!replica->disk.RemoveCleanable(*replica)) return;  // done, when it was closed
  }
  if (!Load(replica)) return;
  std::lock_guard sync(replica->sync);
  std::shared_ptr<ReplicaFile> file;
  uint64_t through;
  {
    std::shared_lock io(replica->io);
    std::lock_guard lock(replica->mutex);
    if (replica->bad || !replica->file || replica->changes != replica->synced_changes) return;
    file = replica->file;
    through = replica->order.applied();
    // Opened again since its sync: it does not know of that.
    if (!file->unsynced() && !file->in_doubt()) file->Synced(through);
  }
  // One that was written beside a sync of all others does not know either.
  Status cleaned = file->written_regions().any() ? file->Sync(through) : Status();
  if (cleaned) {
    std::shared_lock io(replica->io);
    cleaned = file->Clean();
  }
  if (!cleaned && !IsScarcity(cleaned.error().code)) MarkBad(replica, cleaned.error());
}

Status ReplicaStore::SyncName(const std::shared_ptr<Replica>& replica) {
  Disk& disk = replica->disk;
  const bool packed = disk.packs().Has({replica->chunk, replica->instance});
  Status status = packed ? Status() : OfDisk(disk.files().SyncDirectory(disk.ReplicaDirectory(replica->chunk)));
  if (!status && !IsScarcity(status.error().code)) MarkBad(replica, status.error());
  if (!status) return status;
  std::lock_guard lock(replica->mutex);
  replica->name_synced = true;
  return {};
}

Status ReplicaStore::SyncAll(Disk& disk) {
  if (!inventory_ready()) return Fail(ErrorCode::kNotReady, "the headers of the replicas are still being read");
  Status synced = SyncMany(disk, disk.DirtyReplicas());
  std::optional<Error> failed = disk.TakeSyncError();
  return failed ? Fail(std::move(*failed)) : synced;
}

void ReplicaStore::Upkeep(Duration write_back_after, Duration clean_after) {
  for (const auto& disk : disks_) {
    disk->ProbeIfStalled();
    if (!disk->BeginUpkeep()) continue;
    disk->syncs().Push([this, disk = disk.get(), write_back_after, clean_after] {
      Watch(*disk);
      SaveDamaged(*disk);
      disk->RefreshSpace();
      WriteBack(*disk, write_back_after);
      CleanIdle(*disk, clean_after);
      disk->packs().Clean();
      ReleaseIdle(disks_.size());
      if (inventory_ready() && disk->index_file().BeginIfDue()) SaveIndex(*disk);
      if (disk->direct_io().paused()) disk->direct_io().Resume(disk->UnsyncedBytes());
      disk->EndUpkeep();
    });
  }
}

void ReplicaStore::WriteBack(Disk& disk, Duration age) {
  std::vector<std::shared_ptr<Replica>> waiting = disk.DirtySince(age);
  if (waiting.size() > kSyncFilesOneByOne) waiting = disk.DirtyReplicas();  // then all together, and not again so soon
  // While others read, a sync is left to its writer's turn.
  const auto takes_turn = [&](const std::shared_ptr<Replica>& replica) {
    std::unique_lock lock(replica->mutex);
    const Requester writer = replica->writer;
    if (replica->awaits_turn) return true;
    if (!disk.work().OthersRead(writer)) return false;
    replica->awaits_turn = true;
    lock.unlock();
    disk.work().ToSync(writer).Push([this, replica] {
      if (Status synced = SyncMany(replica->disk, {replica}); !synced)
        LogWarning("{}: {}", replica->disk.path(), synced.error().message);
      if (!stopping_) CleanOne(replica);
      std::lock_guard done(replica->mutex);
      replica->awaits_turn = false;
    });
    return true;
  };
  if (waiting.size() <= kSyncFilesOneByOne && disk.work().depth() < kSolidDepth) std::erase_if(waiting, takes_turn);
  if (Status synced = SyncMany(disk, waiting); !synced) LogWarning("{}: {}", disk.path(), synced.error().message);
  for (const auto& replica : waiting) {
    if (stopping_) return;
    CleanOne(replica);
  }
}

Status ReplicaStore::SyncMany(Disk& disk, const std::vector<std::shared_ptr<Replica>>& dirty) {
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

Status ReplicaStore::Sweep(Disk& disk, const std::vector<std::shared_ptr<Replica>>& dirty) {
  struct Before {
    std::shared_ptr<Replica> replica;
    uint64_t changes, bytes;
    std::shared_ptr<ReplicaFile> file;
    uint64_t edits;
  };
  std::lock_guard sweeping(disk.sweeping());
  const SteadyTime began = std::chrono::steady_clock::now();
  Status lost;  // by the sweep that this one has waited for
  std::vector<Before> before;
  for (const auto& replica : dirty) {
    std::lock_guard lock(replica->mutex);
    if (replica->bad && replica->bad->code == ErrorCode::kIo) lost = Fail(*replica->bad);
    const auto& file = replica->file;
    before.push_back({replica, replica->changes, replica->changed_bytes, file, file ? file->edits() : 0});
  }
  Status status = disk.SyncFileSystem();
  if (!status && status.error().code == ErrorCode::kNotSupported) return status;
  if (!status) {
    disk.Note(status.error());
    for (const auto& replica : disk.DirtyReplicas()) {
      bool synced;
      {
        std::lock_guard lock(replica->mutex);
        synced = replica->changes == replica->synced_changes;
      }
      if (!synced) MarkBad(replica, status.error());
    }
    return status;
  }
  for (auto& [replica, changes, bytes, file, edits] : before) {
    std::unique_lock sync(replica->sync, std::try_to_lock);
    std::shared_lock io(replica->io, std::try_to_lock);
    std::lock_guard lock(replica->mutex);
    // Whoever cleans it need not sync it once more.
    if (replica->in_doubt || (file && file->in_doubt())) continue;  // what it lacks no sync has brought back
    const bool quiet = sync.owns_lock() && io.owns_lock() && file && replica->file == file && file->edits() == edits;
    if (quiet) file->Synced(replica->order.applied());
    if (replica->exists) replica->name_synced = true;
    replica->synced_changes = std::max(replica->synced_changes, changes);
    replica->synced_bytes = std::max(replica->synced_bytes, bytes);
    disk.SyncedSince(*replica, began);
    if (replica->synced_changes == replica->changes) disk.RemoveDirty(*replica);
    disk.AddCleanable(replica);
  }
  return lost;
}

void ReplicaStore::Drop(const std::shared_ptr<Replica>& replica, NameSync::Done done) {
  replica->disk.removals().Push([this, replica, done = std::move(done)]() mutable {
    Disk& disk = replica->disk;
    const Result<bool> packed = Remove(replica);
    if (!packed) return done(Fail(packed.error()));
    disk.names().Wait(*packed ? "" : disk.ReplicaDirectory(replica->chunk),
                      [this, replica, done = std::move(done)](const Status& synced) {
                        if (synced) Erase(*replica);
                        else replica->disk.Note(DiskError(synced.error()));
                        done(synced);
                      });
  });
}

// From now on the replica is dropped for everybody. True: it was packed.
Result<bool> ReplicaStore::Remove(const std::shared_ptr<Replica>& replica) {
  Disk& disk = replica->disk;
  std::lock_guard sync(replica->sync);
  {
    std::lock_guard lock(replica->mutex);
    replica->dropped = true;  // first, so that its reads come to an end
  }
  std::lock_guard io(replica->io);
  std::shared_ptr<ReplicaFile> file;
  bool exists;
  {
    std::lock_guard lock(replica->mutex);
    exists = replica->exists;
    file = std::move(replica->file);
    replica->file = nullptr;
  }
  if (!exists) return false;
  auto opened =
      file ? Result<std::unique_ptr<DiskFile>>(nullptr) : disk.OpenReplica(replica->chunk, replica->instance, false);
  DiskFile* raw = file ? &file->file() : opened ? opened->get() : nullptr;
  auto bytes = raw ? raw->AllocatedBytes() : Result<uint64_t>(0);
  Result<bool> gone = disk.RemoveReplica(replica->chunk, replica->instance);
  if (!gone && gone.error().code != ErrorCode::kNotFound) {
    Error why = DiskError(std::move(gone).error());
    disk.Note(why);
    return Fail(std::move(why));
  }
  if (gone && bytes && !Count(disk, replica->name())) disk.AddUsed(-static_cast<int64_t>(*bytes));
  return gone.value_or(false);
}

}  // namespace shoal
