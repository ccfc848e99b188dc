// Disk: one data directory, its threads and its space.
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
#include "chunkserver/disk/packs.h"
#include "chunkserver/disk/recent_misses.h"
#include "chunkserver/disk/replica.h"
#include "chunkserver/disk/storage_pool.h"
#include "chunkserver/disk/unwritten.h"
#include "chunkserver/replica/direct_io.h"
#include "chunkserver/replica/identity.h"
#include "chunkserver/replica/layout.h"
#include "chunkserver/replica/write_intent.h"
#include "common/base/metrics.h"
#include "common/base/mutex.h"
#include "common/base/work_queue.h"
#include "common/os/files.h"
#include "common/proto/control.pb.h"

namespace shoal {

// How much of a disk's reserve new data may take.
enum class UseReserve {
  kNone,
  kHalf,  // copies, and forwarded writes, which others have applied already
  kMost,  // coding, which frees more than it takes; the largest part is more than half of the default reserve
};

// A data directory that is open and locked:
//   DIR/identity, DIR/lock, DIR/run, DIR/intent, DIR/chunks/XX/<chunk>.<instance>, DIR/packs/ (small replicas),
//   DIR/tmp/ (copies that are not finished), DIR/history, DIR/suspects, DIR/damaged, DIR/index
// Owner: the ReplicaStore. Any thread unless said. A failure of the disk is kept (failed()), logged and reported by
// heartbeats; nothing new is placed on it from then on, what it still can read is read.
class Disk {
 public:
  Disk(Files& files, DataDirectory directory, uint64_t reserved_bytes, std::unique_ptr<DiskFile> lock);
  ~Disk();

  const std::string& path() const { return directory_.path; }
  Files& files() { return files_; }

  // Makes the sub-directories that are missing, begins the run, removes unfinished copies, looks at the space.
  // `identity`: what its file says. A read-only directory counts as failed, and is only read.
  Status Prepare(const DirectoryIdentity& identity);
  // In place of Prepare, or after it has failed: the directory can't be used. It counts as failed and empty.
  void GiveUp(const Error& why);
  const std::string& mount() const { return mount_; }  // where its file system is mounted
  // Its path leads to another directory than the one that was opened, or to none (blocks; on a disk thread).
  bool WasSwapped();
  // kIo if none of the directory's own files can be read from the disk (blocks; on a disk thread).
  Status ProbeReads();
  History& history() { return history_; }
  // The replicas that were reported as damaged, so that the next process reports them, too.
  Suspects& damaged() { return damaged_; }
  // The replicas whose last writes were completed by Scan.
  const std::set<History::Name>& settled() const { return settled_; }
  Run run() const { return run_; }
  // All replicas were synced, and nothing is written any more: the next start need not doubt any.
  Status EndCleanly();

  std::string ReplicaDirectory(ChunkId chunk) const;
  std::string ReplicaPath(ChunkId chunk, InstanceId instance) const;
  std::string TemporaryPath(ChunkId chunk, InstanceId instance) const;

  // Packed or not. kNotFound: it has no file.
  Result<std::unique_ptr<DiskFile>> OpenReplica(ChunkId chunk, InstanceId instance, bool writes);
  // On a file system that became read-only: to be read, at least. The disk counts as failed from then on.
  Result<std::unique_ptr<DiskFile>> OpenToWrite(const std::string& file);
  // Packed (true) or not. Not durable.
  Result<bool> RemoveReplica(ChunkId chunk, InstanceId instance);
  Packs& packs() { return packs_; }
  // Makes their directory, and raises the format. Durable when it returns.
  Status AllowPacks();
  // Raises the format, if that was not done: older programs would report parts as bad. Durable when it returns.
  Status AllowParts();
  bool allows_parts() const { return allows_parts_; }
  // Durable when it returns; the format stays.
  Status SetIdentity(DirectoryIdentity identity);

  // Fills the index, and settles the writes that a killed process left. Once, before any replica is used. May take
  // long. Gives the replicas whose headers must be read, as neither a slot nor DIR/index shows them sound and of that
  // cluster.
  Result<std::vector<ReplicaIndex::Name>> Scan(const std::string& cluster = "");
  ReplicaIndex& index() { return index_; }
  const ReplicaIndex& index() const { return index_; }
  IndexFile& index_file() { return index_file_; }
  uint64_t index_number() const { return index_number_; }  // RunMark::index

  // Reads and writes of replicas; syncs beside them, so that writes need not wait for them.
  DiskQueue& work() const { return *work_; }
  WorkQueue& syncs() { return work_->syncs(); }
  // Replicas are removed beside both, and their names made durable together.
  WorkQueue& removals() { return *removals_; }
  const DiskMeter& meter() const { return meter_; }  // of work() and syncs()
  NameSync& names() { return names_; }
  // Finishes what is queued and ends the threads; nothing may be queued after that.
  void StopThreads();

  // Whether `bytes` more fit.
  Status CheckSpace(uint64_t bytes, UseReserve use) const;
  Status CheckInodes() const;                          // whether a replica can get a file
  Status CheckInodeFor(const Replica& replica) const;  // the same, if it is packed: it may outgrow its place
  void TookInode() { free_inodes_.fetch_sub(1); }
  void AddUsed(int64_t bytes) { used_.fetch_add(bytes); }
  void AddReplicas(int64_t count) { replicas_.fetch_add(count); }
  uint64_t replicas() const { return static_cast<uint64_t>(std::max<int64_t>(0, replicas_.load())); }
  // What the writes under way replace.
  WriteIntent& intent() { return *intent_; }
  DirectIo& direct_io() { return direct_io_; }
  bool OverwritesInPlace() const { return !pool_.copies_on_write; }
  RecentMisses& misses() { return misses_; }
  Unwritten& unwritten() { return unwritten_; }
  // Makes all of the file system durable (blocks; on a disk thread). Errors since Prepare are seen, also those of files
  // that were closed. kNotSupported where that does nothing: sync the files.
  Status SyncFileSystem() { return lock_ ? lock_->SyncFileSystem() : Fail(ErrorCode::kNotSupported); }
  // Held from before that until its outcome is noted, as only one caller hears of an error. Taken before any other.
  Mutex& sweeping() { return sweeping_; }
  // Asks the file system, also whether it can still be written (blocks; on a disk thread).
  void RefreshSpace();
  pb::DiskReport Report() const;
  // A healthy disk may need minutes to sync its file system, so Report times only work(). If that is idle beside a
  // long sync, this gives it a small write, which tells a hung disk from a busy one.
  void ProbeIfStalled();
  // What could still be placed here; 0 when failed or full.
  uint64_t Available() const;
  double FreeShare() const;  // of its capacity, 0 to 1

  // Looks at the error of an operation on this disk: an I/O error marks it failed, and after kNoSpace it is full
  // until RefreshSpace finds that it takes data again.
  void Note(const Error& error);
  bool failed() const { return failed_.load(); }
  bool read_only() const { return read_only_.load(); }  // it has failed so, and nothing more is written
  // What it means that a replica's file can't be opened, or its header not be read: nearly every disk has a bad sector
  // now and then, and then only that replica is bad (kCorrupt). It stays an I/O error, of the disk, when several in a
  // row are so.
  Error JudgeUnreadable(ChunkId chunk, InstanceId instance, Error why);
  void NoteReadable();  // one that could be
  // An operator wants it empty: nothing new is placed on it while another has room.
  void SetDraining(bool draining) { draining_ = draining; }
  bool draining() const { return draining_.load(); }
  // kNoSpace once it is empty, as it may then be pulled at any moment.
  Status CheckNotDrained() const;

  // Replicas with writes that were not synced; the ones that have been so for long enough.
  void AddDirty(std::shared_ptr<Replica> replica);
  std::vector<std::shared_ptr<Replica>> DirtySince(Duration age) const;
  void RemoveDirty(const Replica& replica);
  // All of it that is older than the beginning of a sync is synced: one that is written all the time waits for its next
  // turn.
  void SyncedSince(const Replica& replica, SteadyTime began);
  std::vector<std::shared_ptr<Replica>> DirtyReplicas() const;
  uint64_t UnsyncedBytes() const;  // of writes that this process has applied
  // The replica is bad. If writes to it were not synced, whoever asks for a sync of all next hears of it (once): the
  // kernel says only once that they are lost, perhaps to somebody for whom nobody waits.
  void LoseDirty(const Replica& replica, const Error& why);
  std::optional<Error> TakeSyncError();
  // Replicas that were synced; the ones that became so long enough ago, a few at a time.
  void AddCleanable(std::shared_ptr<Replica> replica);
  bool RemoveCleanable(const Replica& replica);  // whether it was still to be cleaned
  std::vector<std::shared_ptr<Replica>> Cleanable(Duration idle) const;
  // One at a time. False: it is under way.
  bool BeginTidying() { return !tidying_.exchange(true); }
  void EndTidying() { tidying_ = false; }
  bool BeginUpkeep() { return !upkeep_.exchange(true); }
  void EndUpkeep() { upkeep_ = false; }

 private:
  uint64_t FreeOfCapacity() const;
  uint64_t KeptBack(UseReserve use) const;  // of that, for writes under way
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
  std::string mount_;
  StoragePool pool_;
  bool prepared_ = false;
  std::set<History::Name> settled_;
  Mutex sweeping_;
  Mutex identity_mutex_;  // held while that file is replaced; guards identity_
  DirectoryIdentity identity_;
  std::atomic<bool> allows_parts_{false};

  std::atomic<int64_t> used_{0};
  std::atomic<int64_t> replicas_{0};
  std::atomic<uint64_t> fs_capacity_{0};
  std::atomic<uint64_t> fs_free_{0}, fs_reserved_{0};
  std::atomic<uint64_t> fs_id_{0};
  static constexpr uint64_t kCountedInodes = uint64_t{1} << 40;  // more are no limit
  static constexpr int64_t kUnlimitedInodes = INT64_MAX;
  std::atomic<int64_t> free_inodes_{kUnlimitedInodes};  // for replicas
  std::atomic<bool> refusing_{false};                   // a write found no room
  std::atomic<bool> starved_{false};                    // no file can be opened
  std::atomic<bool> failed_{false}, read_only_{false}, draining_{false};
  std::atomic<bool> tidying_{false}, upkeep_{false};
  mutable Mutex mutex_;
  std::string reason_ SHOAL_GUARDED_BY(mutex_);
  SteadyTime hidden_limit_until_ SHOAL_GUARDED_BY(mutex_){};
  // Dirty replicas, and since when. A plain value.
  struct Dirty {
    std::shared_ptr<Replica> replica;
    SteadyTime since;
  };
  std::unordered_map<const Replica*, Dirty> dirty_ SHOAL_GUARDED_BY(mutex_);
  std::optional<Error> sync_error_ SHOAL_GUARDED_BY(mutex_);
  std::set<std::pair<ChunkId, InstanceId>> unreadable_ SHOAL_GUARDED_BY(mutex_);  // since one could be read
  std::list<std::pair<SteadyTime, std::shared_ptr<Replica>>> cleanable_ SHOAL_GUARDED_BY(mutex_);
  std::map<const Replica*, decltype(cleanable_)::iterator> cleanable_at_ SHOAL_GUARDED_BY(mutex_);

  DiskMeter meter_{path()};
  std::unique_ptr<DiskQueue> work_;
  std::unique_ptr<WorkQueue> removals_;
  NameSync names_;
};

// The disks of a server, checked together. A plain value.
struct OpenedDisks {
  std::vector<std::unique_ptr<Disk>> disks;
  DirectoryIdentity identity;  // the same in all
};

// Opens, checks and locks the data directories; new (empty) ones join the server that the others belong to, or make a
// new one. One that can't be used becomes a failed disk, as long as another says which server this is. Errors name the
// directory and say what to do.
Result<OpenedDisks> OpenDisks(Files& files, const std::vector<DataDirectory>& directories, uint64_t reserved_bytes);

}  // namespace shoal
