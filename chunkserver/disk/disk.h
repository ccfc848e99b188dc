// Disk: one data directory of a chunkserver, with its I/O threads and its accounting of free space.
#pragma once

#include <algorithm>
#include <atomic>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "chunkserver/disk/data_directory.h"
#include "chunkserver/disk/disk_queue.h"
#include "chunkserver/disk/history.h"
#include "chunkserver/disk/index_file.h"
#include "chunkserver/disk/name_sync.h"
#include "chunkserver/disk/overwrites.h"
#include "chunkserver/disk/packs.h"
#include "chunkserver/disk/recent_misses.h"
#include "chunkserver/disk/replica.h"
#include "chunkserver/disk/revoked_keys.h"
#include "chunkserver/disk/storage_pool.h"
#include "chunkserver/disk/unwritten.h"
#include "chunkserver/replica/direct_io.h"
#include "chunkserver/replica/layout.h"
#include "chunkserver/replica/write_intent.h"
#include "common/base/metrics.h"
#include "common/base/mutex.h"
#include "common/base/work_queue.h"
#include "common/cluster/identity.h"
#include "common/os/files.h"
#include "common/proto/control.pb.h"

namespace shoal {

// How much of a disk's reserve (the space that is normally left free) a write may use.
enum class UseReserve {
  kNone,
  // Half of the reserve. Used, for example, for copies of replicas, and for forwarded writes, which other servers have
  // already applied.
  kHalf,
  // All but a sixteenth of the reserve. Used for erasure coding that frees more space than it takes. Half of the
  // default reserve would be too small for the largest erasure-coded part. Also used for writes that only replace
  // blocks.
  kMost,
};

// An open and locked data directory. Its main contents are:
// - DIR/chunks/XX/<chunk>.<instance>: one file per replica;
// - DIR/packs/: shared files ("packs") that hold small replicas;
// - DIR/tmp/: unfinished copies of replicas;
// - bookkeeping files: identity, lock, run, intent, history, suspects, damaged, overwrites, revoked and index.
//
// A disk failure is remembered (failed()), logged and reported in heartbeats. A failed disk gets no new replicas, but
// still serves what it can read. Owned by the ReplicaStore. Methods may be called on any thread unless noted.
class Disk {
 public:
  Disk(Files& files, DataDirectory directory, uint64_t reserved_bytes, std::unique_ptr<DiskFile> lock);
  ~Disk();

  const std::string& path() const { return directory_.path; }
  Files& files() { return files_; }

  // Readies the directory for use: creates missing subdirectories, records the start in DIR/run, removes unfinished
  // copies and measures the free space. `identity` is the content of DIR/identity. A read-only directory is marked as
  // failed, and is only read.
  Status Prepare(const DirectoryIdentity& identity);
  // Marks the directory as failed, so that the server goes on without it. Call this instead of Prepare, or after
  // Prepare has failed. The directory then lists no replicas.
  void GiveUp(const Error& why);
  const std::string& mount() const { return mount_; }  // the mount point of the directory's file system
  // Returns whether path() no longer leads to the directory that was opened, for example after an unmount. Blocks; call
  // on a disk thread.
  bool WasSwapped();
  // Tests the disk by reading DIR/identity and DIR/history. Returns kIo if both reads fail with an I/O error. Blocks;
  // call on a disk thread.
  Status ProbeReads();
  History& history() { return history_; }
  // Returns the list of replicas with damaged blocks. The list is saved, so that they are reported again after a
  // restart.
  Suspects& damaged() { return damaged_; }
  Overwrites& overwrites() { return overwrites_; }
  RevokedKeys& revoked_keys() { return revoked_keys_; }
  // Returns the replicas whose checksums Scan has corrected, because the server was killed in the middle of a write.
  const std::set<History::Name>& settled() const { return settled_; }
  Run run() const { return run_; }
  // Records a clean stop, so that the next startup need not assume that writes were lost. Requires that all replicas
  // are synced and that no more writes follow.
  Status EndCleanly();

  std::string ReplicaDirectory(ChunkId chunk) const;
  std::string ReplicaPath(ChunkId chunk, InstanceId instance) const;
  std::string TemporaryPath(ChunkId chunk, InstanceId instance) const;

  // Opens a replica, whether it has its own file or is in a pack (a file shared by small replicas). Returns kNotFound
  // if it does not exist.
  Result<std::unique_ptr<DiskFile>> OpenReplica(ChunkId chunk, InstanceId instance, bool writes);
  // Opens `file` for reading and writing. If the file system has become read-only, marks the disk as failed and opens
  // the file for reading only.
  Result<std::unique_ptr<DiskFile>> OpenToWrite(const std::string& file);
  // Deletes a replica from the disk, without syncing. Returns true if it was in a pack (a file shared by small
  // replicas), and false if it had its own file.
  Result<bool> RemoveReplica(ChunkId chunk, InstanceId instance);
  Packs& packs() { return packs_; }
  // Creates DIR/packs for the files that small replicas share. Durable on return.
  Status MakePacksDirectory();
  // Durably replaces the directory's identity (its server and cluster).
  Status SetIdentity(const DirectoryIdentity& identity);

  // Lists the disk's replicas into index(), and corrects the checksums of writes that a kill interrupted. Call once,
  // before any replica is used; it may take long. Returns the replicas whose headers the caller must still read,
  // because neither DIR/index nor their entry in a pack file shows that they are undamaged and belong to `cluster`.
  Result<std::vector<ReplicaIndex::Name>> Scan(const std::string& cluster = "");
  ReplicaIndex& index() { return index_; }
  const ReplicaIndex& index() const { return index_; }
  IndexFile& index_file() { return index_file_; }
  uint64_t index_number() const { return index_number_; }  // the id that DIR/index must carry to be valid

  // work() queues reads and writes of replicas. syncs() has separate threads, so that writes need not wait for syncs.
  DiskQueue& work() const { return *work_; }
  WorkQueue& syncs() { return work_->syncs(); }
  // Returns the queue that deletes replicas. It has its own thread, and deletions that finish together share syncs.
  WorkQueue& removals() { return *removals_; }
  const DiskMeter& meter() const { return meter_; }  // measures the jobs of work() and syncs()
  NameSync& names() { return names_; }
  // Runs the queued jobs and ends the disk's threads. Nothing may be queued afterwards.
  void StopThreads();

  // Returns kNoSpace unless `bytes` more bytes fit on the disk. `use` says how much of the reserved space they may
  // take.
  Status CheckSpace(uint64_t bytes, UseReserve use) const;
  Status CheckInodes() const;  // returns kNoSpace if no inode is free for a new replica's file
  // Returns kNoSpace if no inode is free and `replica` shares a file with other small replicas. A write may make it
  // outgrow that place, and it then needs a file of its own.
  Status CheckInodeFor(const Replica& replica) const;
  void TookInode() { free_inodes_.fetch_sub(1); }
  void AddUsed(int64_t bytes) { used_.fetch_add(bytes); }
  void AddReplicas(int64_t count) { replicas_.fetch_add(count); }
  uint64_t replicas() const { return static_cast<uint64_t>(std::max<int64_t>(0, replicas_.load())); }
  // Returns the file in which an overwrite records its new checksums beforehand, in case the process is killed.
  WriteIntent& intent() { return *intent_; }
  DirectIo& direct_io() { return direct_io_; }
  bool OverwritesInPlace() const { return !pool_.copies_on_write; }
  RecentMisses& misses() { return misses_; }
  Unwritten& unwritten() { return unwritten_; }
  // Syncs the whole file system (syncfs). Reports write errors since the directory was opened, even those of files that
  // are closed by now. Returns kNotSupported where syncfs can't be relied on; the caller must then sync each file.
  // Blocks; call on a disk thread.
  Status SyncFileSystem() { return lock_ ? lock_->SyncFileSystem() : Fail(ErrorCode::kNotSupported); }
  // Returns the mutex to hold from before SyncFileSystem until its result is recorded, because the kernel reports a
  // write error to only one caller. Lock it before any other mutex.
  Mutex& sweeping() { return sweeping_; }
  // Updates the counts of free bytes and inodes, and tests whether the file system is still writable. Blocks; call on a
  // disk thread.
  void RefreshSpace();
  pb::DiskReport Report() const;
  // Queues a small test write if a sync has run for 5 s and no reads or writes are pending. That tells a hung disk from
  // a busy one: Report shows how long reads and writes have been stuck, but ignores syncs, for which a healthy disk may
  // need minutes.
  void ProbeIfStalled();
  // Returns the bytes available for new replicas, or 0 if the disk has failed or is full.
  uint64_t Available() const;
  double FreeShare() const;  // returns Available() as a fraction of the disk's capacity, from 0 to 1

  // Updates the disk's state after an operation on it has failed. kIo and kReadOnly mark the disk as failed. After
  // kNoSpace the disk counts as full until RefreshSpace finds that it has room again.
  void Note(const Error& error);
  bool failed() const { return failed_.load(); }
  bool read_only() const { return read_only_.load(); }  // whether the file system has turned read-only
  // Decides whether the disk or only the replica is at fault if a replica's file can't be opened or its header can't be
  // read. Most disks have an occasional bad sector, so an I/O error is returned as kCorrupt, which blames the replica.
  // It stays kIo, which blames the disk, once four different replicas in a row were unreadable.
  Error JudgeUnreadable(ChunkId chunk, InstanceId instance, Error why);
  void NoteReadable();  // records that a replica could be read, which resets the count of unreadable ones
  // Sets whether an operator wants the disk emptied. A draining disk gets new replicas only if no other disk of this
  // server has room.
  void SetDraining(bool draining) { draining_ = draining; }
  bool draining() const { return draining_.load(); }
  // Returns kNoSpace if the disk is being drained and is already empty, because the operator may then unplug it at any
  // moment.
  Status CheckNotDrained() const;

  // AddDirty lists a replica as having unsynced writes. DirtySince returns the listed replicas that have had unsynced
  // writes for at least `age`.
  void AddDirty(std::shared_ptr<Replica> replica);
  std::vector<std::shared_ptr<Replica>> DirtySince(Duration age) const;
  void RemoveDirty(const Replica& replica);
  // Records that the replica's writes from before `began` are synced. This resets the age of its unsynced writes, so
  // that a replica that is written continuously is not due for another background sync at once.
  void SyncedSince(const Replica& replica, SteadyTime began);
  std::vector<std::shared_ptr<Replica>> DirtyReplicas() const;
  uint64_t UnsyncedBytes() const;  // returns the bytes that this process has written to replicas and not yet synced
  // Takes a replica that has become unusable off the list of unsynced replicas. If it was listed, keeps `why` (except
  // kCorrupt and kNoReplica) for TakeSyncError, so that the next request to sync the whole disk fails. The kernel
  // reports lost writes only once, perhaps to a background sync that no client waits for.
  void LoseDirty(const Replica& replica, const Error& why);
  std::optional<Error> TakeSyncError();
  // AddCleanable queues a synced replica to have its on-disk dirty flags cleared. Cleanable returns up to 1,024
  // replicas that have been queued for at least `idle`.
  void AddCleanable(std::shared_ptr<Replica> replica);
  bool RemoveCleanable(const Replica& replica);  // returns whether the replica was queued by AddCleanable
  std::vector<std::shared_ptr<Replica>> Cleanable(Duration idle) const;
  // These methods keep two jobs from running twice at once: a background sync of the whole disk ("tidying"), and the
  // periodic upkeep. Each Begin method returns false if its job is already running.
  bool BeginTidying() { return !tidying_.exchange(true); }
  void EndTidying() { tidying_ = false; }
  bool BeginUpkeep() { return !upkeep_.exchange(true); }
  void EndUpkeep() { upkeep_ = false; }

 private:
  uint64_t FreeOfCapacity() const;
  uint64_t KeptBack(UseReserve use) const;  // returns the free bytes that a write with this `use` must leave untouched
  void TryOpening();
  Status MakeDirectories();
  void Reconsider(const FileSystemSpace& space);
  void ReportShortage(pb::DiskReport* report) const SHOAL_REQUIRES(mutex_);
  void SettleLastWrite(const WriteIntent::Content& left);
  Status ScanFiles(const std::string& cluster, FoundReplicas* found);
  void FindMount();

  Files& files_;
  const DataDirectory directory_;
  const uint64_t reserved_bytes_;
  std::unique_ptr<DiskFile> lock_;
  std::unique_ptr<WriteIntent> intent_;
  DirectIo direct_io_;
  RecentMisses misses_;
  Unwritten unwritten_;
  Run run_;
  uint64_t index_number_ = 0;
  ReplicaIndex index_;
  IndexFile index_file_{*this};
  Packs packs_{*this};
  History history_{files_, directory_.path};
  Suspects damaged_{kDamagedName};
  Overwrites overwrites_;
  RevokedKeys revoked_keys_;
  std::string mount_;
  StoragePool pool_;
  bool prepared_ = false;
  std::set<History::Name> settled_;
  Mutex sweeping_;
  Mutex identity_mutex_;  // held while DIR/identity is replaced

  std::atomic<int64_t> used_{0};
  std::atomic<int64_t> replicas_{0};
  std::atomic<uint64_t> fs_capacity_{0};
  std::atomic<uint64_t> fs_free_{0}, fs_reserved_{0};
  std::atomic<uint64_t> fs_id_{0};
  // With this many free inodes or more, the disk counts as having no limit on inodes.
  static constexpr uint64_t kCountedInodes = uint64_t{1} << 40;
  static constexpr int64_t kUnlimitedInodes = INT64_MAX;
  std::atomic<int64_t> free_inodes_{kUnlimitedInodes};  // inodes available for replica files
  std::atomic<bool> refusing_{false};                   // a write found no space, so the disk counts as full for now
  std::atomic<bool> starved_{false};                    // no file can be opened, for lack of descriptors or memory
  std::atomic<bool> failed_{false}, read_only_{false}, draining_{false};
  std::atomic<bool> tidying_{false}, upkeep_{false};
  mutable Mutex mutex_;
  std::string reason_ SHOAL_GUARDED_BY(mutex_);
  SteadyTime hidden_limit_until_ SHOAL_GUARDED_BY(mutex_){};
  // A replica with unsynced writes, and the time since which it has had them.
  struct Dirty {
    std::shared_ptr<Replica> replica;
    SteadyTime since;
  };
  std::unordered_map<const Replica*, Dirty> dirty_ SHOAL_GUARDED_BY(mutex_);
  std::optional<Error> sync_error_ SHOAL_GUARDED_BY(mutex_);
  // The replicas found unreadable since the last readable one.
  std::set<std::pair<ChunkId, InstanceId>> unreadable_ SHOAL_GUARDED_BY(mutex_);
  std::list<std::pair<SteadyTime, std::shared_ptr<Replica>>> cleanable_ SHOAL_GUARDED_BY(mutex_);
  std::map<const Replica*, decltype(cleanable_)::iterator> cleanable_at_ SHOAL_GUARDED_BY(mutex_);

  DiskMeter meter_{path()};
  std::unique_ptr<DiskQueue> work_;
  std::unique_ptr<WorkQueue> removals_;
  NameSync names_;
};

// The result of OpenDisks: a chunkserver's disks, and their common identity.
struct OpenedDisks {
  std::vector<std::unique_ptr<Disk>> disks;
  DirectoryIdentity identity;  // the server and cluster that all the disks belong to
};

// Opens, checks and locks a chunkserver's data directories. An empty directory joins the server that the others belong
// to; if all are empty, they form a new server. An unusable directory becomes a failed disk, provided that some
// directory identifies the server and at least one is usable. Error messages name the directory at fault.
Result<OpenedDisks> OpenDisks(Files& files, const std::vector<DataDirectory>& directories, uint64_t reserved_bytes);

}  // namespace shoal
