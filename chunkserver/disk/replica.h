// Replica: one replica of a chunk on this server, as its requests see it.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>

#include "chunkserver/disk/replica_index.h"
#include "chunkserver/replica/replica_file.h"
#include "chunkserver/replica/standing.h"
#include "chunkserver/replica/write_order.h"
#include "common/base/event_loop.h"
#include "common/base/function_ref.h"
#include "common/base/ids.h"
#include "common/base/mutex.h"

namespace shoal {

class Disk;

// Whether an error says that the replica is no longer what was written, or gone.
inline bool IsBadReplica(ErrorCode code) {
  return code == ErrorCode::kCorrupt || code == ErrorCode::kIo || code == ErrorCode::kNoReplica;
}

// Owns the replica's state: each method is one question or one transition, and keeps the disk's index and its lists
// of dirty and cleanable replicas in step. None waits for the disk. Made when a request first touches the replica, and
// shared by the store and by requests under way, on any thread. Locks are taken in the order: sync, io, its own; none
// is held across a suspension.
class Replica : public std::enable_shared_from_this<Replica> {
 public:
  using File = std::shared_ptr<ReplicaFile>;

  // One that has no file under its name yet.
  Replica(ChunkId chunk_id, InstanceId instance_id, Disk& on_disk, ChunkVersion version);
  // One that is on the disk.
  Replica(Disk& on_disk, const IndexEntry& entry);

  const ChunkId chunk;
  const InstanceId instance;
  Disk& disk;
  std::pair<ChunkId, InstanceId> name() const { return {chunk, instance}; }
  std::string Describe() const;
  // Not 0: it is this part of a coded chunk. Known once its header was read.
  std::atomic<uint32_t> part{0};

  // These two guard the file's content, not the state below.
  std::mutex sync;       // held by a sync or a version raise of the file (disk threads)
  std::shared_mutex io;  // exclusive: a write to the file; shared: reads (try only, on a loop)

  // ---- questions ----

  bool Is(Standing::Bits any) const;
  bool suspect() const;
  // Why it can't be used so (Obstacles), or kVersionMismatch. Version zero: any.
  Status Check(ReplicaUse use, ChunkVersion version = {}) const;
  // The same, or kWouldBlock: the file is not open. Counts as a use of the file.
  Result<File> FileFor(ReplicaUse use, ChunkVersion version = {});
  File file() const;             // null: not open
  ChunkVersion version() const;  // zero: the header was not read yet
  // As in WriteOrder. A plain value.
  struct Position {
    bool known = false;
    uint64_t numbering = 0, applied = 0;
  };
  Position position() const;

  // ---- its file ----

  void Stage(File temporary);  // a copy is made in it
  void Opened(File file);
  void Created(File file, bool name_synced);
  void LearnVersion(ChunkVersion version);  // from the header; one that is known stays
  // A plain value.
  struct Eviction {
    bool was_open = false;
    bool unsynced = false;  // it is the descriptor that will hear of an error
    File file{};            // null: it stays open
  };
  // Gives up the file, if the caller has `io` and nobody has used it since the last call.
  Eviction Evict(bool has_io, bool even_unsynced);
  File TakeFile();  // with `io`
  // For whoever alone has the object. True: the index has all that the second constructor needs.
  bool PutToRest();
  bool was_only_read() const;  // since it was constructed, and nobody holds its file

  // ---- writes ----

  void StartOrder(uint64_t numbering = 0, uint64_t applied = 0);
  // A plain value.
  struct Admitted : WriteOrder::Admission {
    bool starts = false;  // the caller must have the disk call NextWrite, until that gives none
  };
  // Takes `write` unless it fails with kWouldBlock. `granted` is asked last, and told whether the write would make the
  // file. `done` is called unless the write was applied before.
  Result<Admitted> Admit(const WriteTicket& ticket, WriteOperation& write, const Requester& who,
                         FunctionRef<Status(bool creates)> granted, std::function<void(const Status&)> done);
  bool IsWaiting(const std::shared_ptr<WriteJob>& job) const;  // as in WriteOrder, like the next three
  bool GiveUp(const std::shared_ptr<WriteJob>& job);
  std::shared_ptr<WriteJob> NextWrite();
  WriteJobs UpcomingWrites(size_t most) const;  // see WriteOrder::Upcoming
  WriteJobs Applied(const std::shared_ptr<WriteJob>& job, const Status& status);
  void Edited();  // by a recovery
  // False: no write is being applied, and `idle` is not called.
  bool WhenIdle(Callback idle);

  // ---- syncs ----

  // What a sync that begins now covers. A plain value.
  struct Unsynced {
    bool data = false, name = false;
    uint64_t changes = 0, bytes = 0, through = 0;
    File file;
    std::chrono::steady_clock::time_point at;
  };
  Unsynced unsynced() const;
  uint64_t unsynced_bytes() const;
  void Synced(const Unsynced& covered);  // with its name
  // The last process has synced it at a clean stop, and left dirty regions.
  void SyncedBeforeStart();
  // Its write-back is to wait for the turn of its last writer. False: it does so already.
  bool BeginTurn();
  void EndTurn();
  Requester writer() const;

  // ---- trust; for the class Trust, which reports these. False: no news ----

  bool TurnBad(const Error& why);
  bool TurnDamaged();
  bool NeedRecovery();
  bool needs_recovery() const;
  void DoubtAll();  // while its file is in doubt, its clean regions are so, too
  bool all_in_doubt() const;

  // ---- recovery and deletion. Writes that wait for their predecessors are refused ----

  // kVersionMismatch: its version is below `least`.
  Status Freeze(ChunkVersion least, uint64_t lease);
  // False: that was done before. After true, EndRaise must follow.
  Result<bool> BeginRaise(ChunkVersion version);
  // The version and all data are durable. `whole`: all blocks were verified.
  void Raised(ChunkVersion version, uint64_t lease, bool whole);
  void EndRaise();
  // False: its version is above `most` (zero: none is), as a recovery has taken it back.
  bool SetAside(ChunkVersion most = {});
  void EndSetAside();
  void Drop();

 private:
  Standing::Bits standing() const SHOAL_REQUIRES(mutex_);
  Status Permit(ReplicaUse use, ChunkVersion version, bool open) const SHOAL_REQUIRES(mutex_);
  void NoteSynced(uint64_t changes, uint64_t bytes) SHOAL_REQUIRES(mutex_);

  struct State {
    File file;
    bool used = false;  // since the last Evict
    ChunkVersion version;
    Standing::Bits standing = 0;  // but for kSuspect and kPart
    Error why_bad;
    bool needs_recovery = false, all_in_doubt = false, raising = false;

    WriteOrder order;
    bool applying = false;  // a disk thread is at work on `order`
    std::vector<Callback> idle_waiters;
    Requester writer{};
    bool awaits_turn = false;

    bool name_synced = false;
    uint64_t changes = 0, synced_changes = 0;  // writes applied; those of earlier processes count as one
    uint64_t bytes = 0, synced_bytes = 0;      // their payloads
  };
  mutable Mutex mutex_;
  State state_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
