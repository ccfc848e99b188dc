// ReplicaStore: all replicas of a chunkserver, over all its disks.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/disk.h"
#include "chunkserver/disk/replica.h"
#include "chunkserver/store/metrics.h"
#include "chunkserver/store/open_files.h"
#include "common/base/mutex.h"
#include "common/proto/control.pb.h"

namespace shoal {

// Finds, opens, creates and deletes the replicas on a chunkserver's disks. Each replica has a compact entry in its
// disk's index. It needs a Replica object only while somebody references that, its file is open, or it has state that
// the index entry can't hold. Owned by the server. Methods may be called on any thread unless noted.
class ReplicaStore {
 public:
  // A new replica whose data ends within the first `pack_bytes` bytes is stored in a file shared with other small
  // replicas (see Packs).
  ReplicaStore(std::vector<std::unique_ptr<Disk>> disks, size_t open_files, ChunkMetrics& metrics, Trust::BadSink sink,
               uint64_t pack_bytes = kMaxPackedBytes);
  ~ReplicaStore();

  // Scans all disks in parallel, and blocks until their replicas are listed. The replica headers that must still be
  // read are then read in the background. A disk that can't be listed is marked as failed.
  void Start();
  // Stops reading replica headers and waits for the disks' threads. If `cleanly` is set, then syncs each disk, records
  // a clean stop on those where that succeeded, and saves each working disk's cache of headers (DIR/index).
  void Stop(bool cleanly = false);

  // Sets the cluster that replicas must belong to. Until it is set, replicas of any cluster are accepted.
  void SetCluster(const std::string& uuid);
  std::string cluster() const;

  // Returns the replica, or null if there is none. An `instance` of zero selects the chunk's newest replica on this
  // server that is not known to be an erasure-coded part.
  std::shared_ptr<Replica> Find(ChunkId chunk, InstanceId instance);
  // Returns the replica if it exists, and otherwise adds a new one on `disk`. The new replica's first write creates its
  // file.
  Result<std::shared_ptr<Replica>> FindOrCreate(ChunkId chunk, InstanceId instance, ChunkVersion version, Disk& disk);
  // Chooses the disk for a new replica of `bytes` bytes. The choice is random, and favours disks with much free space
  // and short queues. But if this server already has a replica of `chunk`, it is being moved between disks, so the
  // emptiest disk is chosen. Returns kNoSpace if no disk has room, and kIo if all have failed.
  Result<Disk*> ChooseDisk(uint64_t bytes, UseReserve use, ChunkId chunk = {});
  // Marks the disks at `paths` as being emptied at an operator's request, and all other disks as not.
  void SetDraining(const std::vector<std::string>& paths);
  // Returns some replicas that should move to another disk of this server: up to `max` from disks that are being
  // drained, or else a few from the fullest disk if it is much fuller than the emptiest. `random` selects among them.
  std::vector<std::pair<ChunkId, InstanceId>> Leaving(size_t max, uint64_t random) const;
  // Adds a finished copy of a replica to the store. The copy must already be durable under its final name, and `file`
  // replaces the temporary file in which it was built. Returns kExists if the store already has that instance.
  Status Add(std::shared_ptr<Replica> replica, std::unique_ptr<ReplicaFile> file);

  // Opens the replica's file and reads its header, unless the file is open already. Errors include kNoReplica, kCorrupt
  // and kIo. Call on a disk thread.
  Status Load(const std::shared_ptr<Replica>& replica);
  // Checks that the replica's path still leads to the file `open`, which a restart would otherwise not find. Reads
  // through the descriptor can't reveal that. Returns kNoReplica if the file was deleted, and kCorrupt if it was
  // replaced. Call on a disk thread.
  Status CheckName(const Replica& replica, DiskFile& open);
  // Creates the file of a new replica, whose first write ends after `blocks` blocks. Call on a disk thread, with
  // Replica::io held.
  Status CreateFile(const std::shared_ptr<Replica>& replica, uint32_t blocks = 0);
  // Returns whether a new replica whose data ends after `blocks` blocks is stored in a file shared with other small
  // replicas.
  bool IsSmall(uint32_t blocks) const { return blocks > 0 && uint64_t{blocks} * kBlockSize <= pack_bytes_; }
  // Syncs all writes on `disk`, like Syncer::SyncDisk. Also returns, once, the error of an earlier sync that failed.
  // Returns kNotReady while replica headers are still being read after startup. Call on a disk thread.
  Status SyncAll(Disk& disk);
  // Starts periodic maintenance on each disk's own threads; called with every heartbeat. Among other things, it
  // measures free space, syncs old writes, clears dirty flags, frees idle Replica objects and saves DIR/index. A disk
  // whose last round has not finished is skipped, so a hung disk delays no other.
  void Upkeep(Duration write_back_after, Duration clean_after);
  // Removes a replica from the store, but does not delete its file. Writes through the old Replica object then fail
  // with kNoReplica.
  void Forget(const std::shared_ptr<Replica>& replica);
  // Durably deletes the replica and removes it from the store, then calls `done` on a disk thread. Concurrent deletions
  // share syncs. After an error the replica stays in the store, unusable, so that the deletion can be retried.
  void Drop(const std::shared_ptr<Replica>& replica, NameSync::Done done);
  // Returns to service the replicas that the metaserver had taken out of service. Called after a restore of the
  // metadata, which may refer to any of them.
  void EndSetAside();

  bool Has(const Disk& disk, ChunkId chunk, InstanceId instance) const;
  // Closes the replica's file and frees its Replica object, if it has only been read and nobody else uses it. Code that
  // visits all replicas, such as scrubbing, calls this for each one, to save memory and descriptors.
  void LetGo(std::shared_ptr<Replica> replica);
  // Frees the Replica objects that are closed, synced, undamaged and unreferenced. Each call covers 1/`share` of the
  // chunks, round-robin. If it finds none, and many were freed earlier, it returns free heap memory to the system.
  void ReleaseIdle(size_t share = 1);

  // SuspectAll marks the disk's replicas, except erasure-coded parts, as possibly outdated, and returns their number.
  // ForgetAll removes the disk's replicas from the store, and keeps their files. Call both on a disk thread.
  size_t SuspectAll(Disk& disk);
  void ForgetAll(Disk& disk);
  // Marks the chunk's replicas on `disk` as needing a recovery, because they may lack a write that the previous server
  // process made. Call on a disk thread.
  void DoubtTouched(Disk& disk, ChunkId chunk);
  ChunkVersion VersionOf(ChunkId chunk, InstanceId instance);  // returns zero if unknown; any thread

  // These methods serve the inventory, in which the metaserver compares this server's replicas with its records. It can
  // start once all replica headers have been read. Replicas on a failed disk are reported as bad, so that the
  // metaserver has them replaced.
  bool inventory_ready() const { return headers_left_.load() == 0; }
  // Returns reports of the replicas of chunk `from` and higher, sorted by chunk and instance. Stops after `max`
  // reports, but always completes the last chunk. Fewer than `max` means that there are no more.
  std::vector<pb::ReplicaReport> ListFrom(ChunkId from, size_t max) const;

  const std::vector<std::unique_ptr<Disk>>& disks() const { return disks_; }
  ChunkMetrics& metrics() { return metrics_; }
  Trust& trust() { return trust_; }
  Syncer& syncer() { return syncer_; }

 private:
  using Name = ReplicaIndex::Name;
  // The Replica objects of a subset of the chunks. `mutex` is held while a replica of those chunks, or its object, is
  // added or removed. Lock it after the mutex of OpenFiles, and before a replica's.
  struct Shard {
    Mutex mutex;
    std::map<Name, std::shared_ptr<Replica>> replicas SHOAL_GUARDED_BY(mutex);
  };

  Shard& ShardOf(ChunkId chunk) { return shards_[chunk.value & 0xff]; }
  std::shared_ptr<Replica> FindIn(Shard& shard, const Name& name) SHOAL_REQUIRES(shard.mutex);
  std::shared_ptr<Replica> FindOn(const Disk& disk, const Name& name);
  InstanceId NewestWhole(ChunkId chunk) const;
  bool HasChunk(ChunkId chunk) const;
  void Erase(const Replica& replica);
  Result<bool> Remove(const std::shared_ptr<Replica>& replica);
  static bool IsItsFile(Disk& disk, const Name& name, DiskFile& file);
  static bool Count(Disk& disk, const Name& name);
  void NotePart(Disk& disk, const Name& name, const PartLabel& part);
  void ScanDisk(Disk& disk);
  void SaveIndex(Disk& disk);
  void Watch(Disk& disk);
  static void SaveDamaged(Disk& disk);
  void ReadHeaders(Disk& disk, std::shared_ptr<std::vector<Name>> names, size_t next, bool said = false);
  Status ReadOneHeader(Disk& disk, const Name& name);

  std::vector<std::unique_ptr<Disk>> disks_;
  const uint64_t pack_bytes_;
  ChunkMetrics& metrics_;
  std::array<Shard, 256> shards_;
  std::atomic<size_t> next_shard_{0};  // where ReleaseIdle continues
  std::atomic<uint64_t> freed_{0};     // Roughly for how many replicas memory was freed since the last malloc_trim.
  std::atomic<int64_t> headers_left_{0};
  std::atomic<bool> stopping_{false};
  Trust trust_;
  Syncer syncer_;
  OpenFiles open_;
  mutable Mutex mutex_;
  std::string cluster_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
