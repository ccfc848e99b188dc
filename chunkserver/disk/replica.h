// Replica: the in-memory state of one chunk replica on this chunkserver, shared by the requests that use it.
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

// Returns whether the error means that the replica is damaged, unreadable or missing.
inline bool IsBadReplica(ErrorCode code) {
  return code == ErrorCode::kCorrupt || code == ErrorCode::kIo || code == ErrorCode::kNoReplica;
}

// Holds the in-memory state of one chunk replica. Each method is one query or one state transition. It also updates the
// disk's index, and the disk's lists of replicas that need a sync or need their dirty flags cleared. No method waits
// for the disk. The object is created when a request first uses the replica, and is shared by the store and by running
// requests, on any thread.
//
// Lock order: `sync`, `io`, `mutex_`. No lock is held while a coroutine is suspended.
class Replica : public std::enable_shared_from_this<Replica> {
 public:
  using File = std::shared_ptr<ReplicaFile>;

  // Constructs a new replica, whose file does not exist under its final name yet.
  Replica(ChunkId chunk_id, InstanceId instance_id, Disk& on_disk, ChunkVersion version);
  // Constructs a replica that already exists on the disk, from its index entry.
  Replica(Disk& on_disk, const IndexEntry& entry);

  const ChunkId chunk;
  const InstanceId instance;
  Disk& disk;
  std::pair<ChunkId, InstanceId> name() const { return {chunk, instance}; }
  std::string Describe() const;
  // 0 for a full replica; otherwise the number of the part of an erasure-coded chunk that the file holds. Known once
  // the file's header has been read.
  std::atomic<uint32_t> part{0};

  // `sync` and `io` guard the content of the replica's file. They don't guard state_.
  std::mutex sync;       // held by a disk thread while it syncs the file or raises its version
  std::shared_mutex io;  // held exclusively to write the file, shared to read it; event loops only try-lock it

  // ---- queries ----

  bool Is(Standing::Bits any) const;
  bool suspect() const;
  // Returns an error if the replica's state forbids `use` (see Obstacles), or kVersionMismatch if the replica does not
  // have `version`. Version zero matches any version.
  Status Check(ReplicaUse use, ChunkVersion version = {}) const;
  // Returns the open file if Check allows `use`, or kWouldBlock if the file is not open. Marks the file as recently
  // used, so that the next Evict does not close it.
  Result<File> FileFor(ReplicaUse use, ChunkVersion version = {});
  File file() const;             // null if the file is not open
  ChunkVersion version() const;  // zero if not known yet; reading the file's header sets it
  // How far the replica has got in its sequence of numbered writes. `applied` is the last write applied, and
  // `numbering` is the random id of the sequence. Both are valid only if `known`.
  struct Position {
    bool known = false;
    uint64_t numbering = 0, applied = 0;
  };
  Position position() const;

  // ---- the replica's file ----

  void Stage(File temporary);  // attaches the temporary file into which a new copy is being written
  void Opened(File file);
  void Created(File file, bool name_synced);
  void LearnVersion(ChunkVersion version);  // records the version read from the header, unless one is known
  // The result of Evict.
  struct Eviction {
    bool was_open = false;
    bool unsynced = false;  // the file has unsynced writes, whose errors could go unreported once it is closed
    File file{};            // the file for the caller to close; null if none was evicted
  };
  // Detaches the open file and returns it for the caller to close. Does not detach it if it is in use or was used since
  // the last Evict, if the caller lacks the `io` lock (`has_io` is false), or if it has unsynced writes and
  // `even_unsynced` is false.
  Eviction Evict(bool has_io, bool even_unsynced);
  File TakeFile();  // detaches and returns the open file; the caller must hold `io`
  // Saves the replica's state in the disk's index, so that this object can be freed and later rebuilt from the index
  // entry. Returns false if the index can't hold the current state. Nobody else may be using the object.
  bool PutToRest();
  // Returns whether the replica has been neither written nor synced since this object was constructed, and nobody else
  // holds its file.
  bool was_only_read() const;

  // ---- writes ----

  void StartOrder(uint64_t numbering = 0, uint64_t applied = 0);
  // The result of Admit.
  struct Admitted : WriteOrder::Admission {
    bool starts = false;  // if true, the caller must have a disk thread call NextWrite until it returns null
  };
  // Queues a write. Consumes `write`, except that it is left intact on kWouldBlock (the file is not open), so the
  // caller can retry. `granted` is called after the checks of state and version, and may refuse the write; its argument
  // says whether the write would create the file. `done` is called when an admitted write ends, but not for a retry of
  // a write that was already applied.
  Result<Admitted> Admit(const WriteTicket& ticket, WriteOperation& write, const Requester& who,
                         FunctionRef<Status(bool creates)> granted, std::function<void(const Status&)> done);
  // IsWaiting, GiveUp, NextWrite and Applied wrap the corresponding methods of WriteOrder.
  bool IsWaiting(const std::shared_ptr<WriteJob>& job) const;
  bool GiveUp(const std::shared_ptr<WriteJob>& job);
  std::shared_ptr<WriteJob> NextWrite();
  WriteJobs UpcomingWrites(size_t most) const;  // see WriteOrder::Upcoming
  WriteJobs Applied(const std::shared_ptr<WriteJob>& job, const Status& status);
  void Edited();  // notes that a recovery (which makes the replicas equal) has changed the file, so it needs a sync
  // Arranges for `idle` to be called once no write is being applied. If none is being applied now, returns false and
  // never calls `idle`.
  bool WhenIdle(Callback idle);

  // ---- syncs ----

  // The changes that a sync starting now would make durable. Pass it to Synced after the sync.
  struct Unsynced {
    bool data = false, name = false;
    uint64_t changes = 0, bytes = 0, through = 0;
    File file;
    std::chrono::steady_clock::time_point at;
  };
  Unsynced unsynced() const;
  uint64_t unsynced_bytes() const;
  void Synced(const Unsynced& covered);  // records that `covered` and the file's name are durable
  // Records that the previous server process synced the file at a clean shutdown, but left parts of it flagged on disk
  // as being written. Queues the replica to have those flags cleared.
  void SyncedBeforeStart();
  // Notes that a background sync is queued on behalf of the client that last wrote the replica. Returns false if one is
  // queued already.
  bool BeginTurn();
  void EndTurn();
  Requester writer() const;

  // ---- health ----
  // The class Trust calls SetBad, SetDamaged or NeedRecovery when it finds a fault, and reports the fault only if the
  // call returns true.

  bool SetBad(const Error& why);
  bool SetDamaged();
  bool NeedRecovery();
  bool needs_recovery() const;
  void DoubtAll();  // notes that a crash may have lost writes anywhere in the file, not only in its dirty regions
  bool all_in_doubt() const;

  // ---- recovery and deletion ----
  // Freeze, BeginRaise, SetAside and Drop fail the queued writes that still wait for earlier writes.

  // Makes the replica refuse new writes while a recovery makes the chunk's replicas equal. From now on it also refuses
  // writes whose fencing token is below `lease`. Fails with kVersionMismatch if the replica's version is below `least`.
  Status Freeze(ChunkVersion least, uint64_t lease);
  // Starts raising the replica's version to `version`. Returns false if it has been raised already. If it returns true,
  // the caller must call EndRaise later.
  Result<bool> BeginRaise(ChunkVersion version);
  // Records that a recovery has made the new version and all data durable, and accepts writes again. `whole` says that
  // all blocks were verified, so that the replica no longer counts as damaged.
  void Raised(ChunkVersion version, uint64_t lease, bool whole);
  void EndRaise();
  // Takes the replica out of service, but keeps its file. Does nothing and returns false if the replica's version is
  // above `most`: a recovery has then made it a current replica again. A `most` of zero sets no limit.
  bool SetAside(ChunkVersion most = {});
  void EndSetAside();
  void Drop();

 private:
  Standing::Bits standing() const SHOAL_REQUIRES(mutex_);
  Status Permit(ReplicaUse use, ChunkVersion version, bool open) const SHOAL_REQUIRES(mutex_);
  void NoteSynced(uint64_t changes, uint64_t bytes) SHOAL_REQUIRES(mutex_);

  struct State {
    File file;
    bool used = false;  // whether the file was requested since the last Evict
    ChunkVersion version;
    Standing::Bits standing = 0;  // the replica's status flags, except kSuspect and kPart, which standing() computes
    Error why_bad;
    bool needs_recovery = false, all_in_doubt = false, raising = false;

    WriteOrder order;
    bool applying = false;  // a disk thread is applying the writes queued in `order`
    std::vector<Callback> idle_waiters;
    Requester writer{};
    bool awaits_turn = false;

    bool name_synced = false;
    // The number of changes to the file, and how many of them are synced. All that earlier server processes wrote
    // counts as one change.
    uint64_t changes = 0, synced_changes = 0;
    uint64_t bytes = 0, synced_bytes = 0;  // payload bytes written, and how many of them are synced
  };
  mutable Mutex mutex_;
  State state_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
