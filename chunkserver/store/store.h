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

// What is on the disks (each has a ReplicaIndex): finds, opens, makes and deletes replicas. A
// replica has a Replica only while somebody holds that, its file is open, or it has more to remember than an IndexEntry
// can. Owner: the server. Any thread; what may touch a disk says so.
class ReplicaStore {
 public:
  // `pack_bytes`: new replicas whose data ends there or before are packed (Packs).
  ReplicaStore(std::vector<std::unique_ptr<Disk>> disks, size_t open_files, ChunkMetrics& metrics, Trust::BadSink sink,
               uint64_t pack_bytes = kMaxPackedBytes);
  ~ReplicaStore();

  // Finds all replicas, the disks side by side (blocks), and goes on to read the headers that it must (Disk::Scan) on
  // the disks' threads. A disk that can't be listed is marked failed.
  void Start();
  // Ends the reading of headers and waits for the disks' threads. `cleanly`: then syncs everything, and marks the disks
  // for which that succeeded (RunMark), and saves their indexes (IndexFile).
  void Stop(bool cleanly = false);

  // Until it is known, replicas of any cluster are taken.
  void SetCluster(const std::string& uuid);
  std::string cluster() const;

  // Instance zero: whichever is there, and is not known to be a part. Null: none.
  std::shared_ptr<Replica> Find(ChunkId chunk, InstanceId instance);
  // The replica, or a new one on that disk, whose file its first write will make.
  Result<std::shared_ptr<Replica>> FindOrCreate(ChunkId chunk, InstanceId instance, ChunkVersion version, Disk& disk);
  // Where a new replica with that many bytes would go. kNoSpace when no disk has room, kIo when all have failed.
  // Drawn at random, by free space and against long queues; but a copy of a `chunk` that is here already is being moved
  // (Leaving), and goes to the emptiest disk.
  Result<Disk*> ChooseDisk(uint64_t bytes, UseReserve use, ChunkId chunk = {});
  // Which disks operators want empty.
  void SetDraining(const std::vector<std::string>& paths);
  // Some replicas that should lie on another disk, where ChooseDisk puts the next copy: those on draining disks, else a
  // few of the fullest while it is much fuller than the emptiest. `random` says which.
  std::vector<std::pair<ChunkId, InstanceId>> Leaving(size_t max, uint64_t random) const;
  // A finished copy, durable under its name; `file` replaces the one it was made in. kExists if there is one of that
  // instance.
  Status Add(std::shared_ptr<Replica> replica, std::unique_ptr<ReplicaFile> file);

  // On a disk thread. Opens the file and reads its header, if that was not done. kNoReplica, kCorrupt, kIo, ...
  Status Load(const std::shared_ptr<Replica>& replica);
  // On a disk thread: that what stands under its name is the file that is open, which by itself shows nothing of that.
  // kNoReplica, kCorrupt: another would be found after a restart.
  Status CheckName(const Replica& replica, DiskFile& open);
  // On a disk thread, with Replica::io held: makes the file of a replica that does not exist yet. `blocks`: where
  // the data of its first write ends.
  Status CreateFile(const std::shared_ptr<Replica>& replica, uint32_t blocks = 0);
  // Whether a new replica whose data ends after so many blocks is packed.
  bool IsSmall(uint32_t blocks) const { return blocks > 0 && uint64_t{blocks} * kBlockSize <= pack_bytes_; }
  // On a disk thread: as Syncer::SyncDisk. An earlier sync that failed is told, too, once. kNotReady: the headers
  // have not all been read yet.
  Status SyncAll(Disk& disk);
  // What is done for each disk with every heartbeat, on its own threads: its space, WriteBack, CleanIdle,
  // Packs::Clean, ReleaseIdle, its IndexFile. One that hangs keeps its last report, and no other waiting.
  void Upkeep(Duration write_back_after, Duration clean_after);
  // Forgets a replica, and leaves its file if it has one. A later write to it gives kNoReplica.
  void Forget(const std::shared_ptr<Replica>& replica);
  // Deletes the file, durably (many at once: NameSync), and forgets the replica; `done` is called on a disk thread.
  // After an error it is still there, dropped for everybody, for a repetition.
  void Drop(const std::shared_ptr<Replica>& replica, NameSync::Done done);
  // Those that were set aside serve again: restored metadata may name any of them.
  void EndSetAside();

  bool Has(const Disk& disk, ChunkId chunk, InstanceId instance) const;
  // Whoever goes through all replicas gives each back: one that nobody has used but to read it is forgotten as far as
  // it takes memory and a descriptor.
  void LetGo(std::shared_ptr<Replica> replica);
  // Releases the Replicas that are closed, synced, sound and held by nobody, of one in `share` chunks, by turns.
  // When it finds none, and much was freed before, it gives the free memory back to the system.
  void ReleaseIdle(size_t share = 1);

  // These three on a disk thread. All that are on that disk now become suspects: their number.
  size_t SuspectAll(Disk& disk);
  void ForgetAll(Disk& disk);
  // The last process may have written to the chunk after the state in which the directory is.
  void DoubtTouched(Disk& disk, ChunkId chunk);
  ChunkVersion VersionOf(ChunkId chunk, InstanceId instance);  // any thread; zero: not known

  // The inventory: whether all headers have been read; a digest for each bucket; what is in a bucket.
  // What lies on a failed disk is bad, and left out of the digests: so the metaserver asks for the bucket, and has it
  // copied anew.
  bool inventory_ready() const { return headers_left_.load() == 0; }
  static constexpr uint32_t kBuckets = 256;
  uint64_t Digest(uint32_t bucket) const;
  std::vector<pb::ReplicaReport> Bucket(const Disk& disk, uint32_t bucket) const;  // goes through all its replicas
  // The same reports, of the chunks from that one on, by chunk, then instance: `max` of them, and the rest of the last
  // chunk's. Fewer: there are no more.
  std::vector<pb::ReplicaReport> ListFrom(ChunkId from, size_t max) const;

  const std::vector<std::unique_ptr<Disk>>& disks() const { return disks_; }
  ChunkMetrics& metrics() { return metrics_; }
  Trust& trust() { return trust_; }
  Syncer& syncer() { return syncer_; }

 private:
  using Name = ReplicaIndex::Name;
  // The Replicas of some chunks. Its lock is held while one of those chunks gains or loses a replica or a Replica; it
  // is taken after that of OpenFiles, and before a replica's.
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
  std::array<Shard, kBuckets> shards_;
  std::atomic<size_t> next_shard_{0};  // of ReleaseIdle
  std::atomic<uint64_t> freed_{0};     // replicas for which memory was taken and freed, since it was last given back
  std::atomic<int64_t> headers_left_{0};
  std::atomic<bool> stopping_{false};
  Trust trust_;
  Syncer syncer_;
  OpenFiles open_;
  mutable Mutex mutex_;
  std::string cluster_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
