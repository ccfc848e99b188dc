// ReplicaStore: all replicas of a chunkserver, over all its disks.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/disk.h"
#include "chunkserver/replica/replica.h"
#include "chunkserver/store/metrics.h"
#include "common/proto/control.pb.h"

namespace shoal {

// What is on the disks (each has a ReplicaIndex), the open files (a bounded number), and what is wrong with them. A
// replica has a Replica only while somebody holds that, its file is open, or it has more to remember than an IndexEntry
// can. Owner: the server. Any thread; what may touch a disk says so.
class ReplicaStore {
 public:
  // Called when a replica turned out bad, on any thread.
  using BadSink = std::function<void(const pb::ReplicaReport&, const Error&)>;
  using BadReports = std::vector<std::pair<pb::ReplicaReport, Error>>;

  // `pack_bytes`: new replicas whose data ends there or before are packed (Packs).
  ReplicaStore(std::vector<std::unique_ptr<Disk>> disks, size_t open_files, ChunkMetrics& metrics, BadSink sink,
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
  // On a disk thread: makes everything written to it durable. An error makes it a bad replica, but kNotReady: it is
  // in doubt; and kVersionMismatch: it does not have that version (none: any). What a recovery has raised meanwhile is
  // durable, and may not be what was written.
  Status Sync(const std::shared_ptr<Replica>& replica, ChunkVersion version = {});
  // On a disk thread: everything written and not synced on that disk; not the replicas that are in doubt (InDoubt).
  // After an error every replica of which that can't be said is bad. An earlier sync that failed is told, too, once.
  // kNotReady: the headers have not all been read yet.
  Status SyncAll(Disk& disk);
  // What is done for each disk with every heartbeat, on its own threads: its space, WriteBack, CleanIdle,
  // Packs::Clean, ReleaseIdle, its IndexFile. One that hangs keeps its last report, and no other waiting.
  void Upkeep(Duration write_back_after, Duration clean_after);
  // On a disk thread: syncs what has been waiting for that long, and cleans it (ReplicaFile::Clean): a process that is
  // killed leaves few replicas in doubt.
  void WriteBack(Disk& disk, Duration age);
  // On a disk thread: makes its name durable. Only an error that is no scarcity makes it a bad replica.
  Status SyncName(const std::shared_ptr<Replica>& replica);
  // Forgets a replica whose file was not made. A later write to it gives kNoReplica.
  void Forget(const std::shared_ptr<Replica>& replica);
  // Deletes the file, durably (many at once: NameSync), and forgets the replica; `done` is called on a disk thread.
  // After an error it is still there, dropped for everybody, for a repetition.
  void Drop(const std::shared_ptr<Replica>& replica, NameSync::Done done);
  // It serves only recoveries from now on. The file stays until Drop.
  void SetAside(Replica& replica);
  // All serve again: restored metadata may name any of them.
  void EndSetAside();

  bool Has(const Disk& disk, ChunkId chunk, InstanceId instance) const;
  // Whoever goes through all replicas gives each back: one that nobody has used but to read it is forgotten as far as
  // it takes memory and a descriptor.
  void LetGo(std::shared_ptr<Replica> replica);
  // Releases the Replicas that are closed, synced, sound and held by nobody, of one in `share` chunks, by turns.
  // When it finds none, and much was freed before, it gives the free memory back to the system.
  void ReleaseIdle(size_t share = 1);

  void NoteVersion(const Replica& replica, ChunkVersion version);
  // The replica is not to be trusted any more: logged, counted and told to the sink (once).
  void MarkBad(const std::shared_ptr<Replica>& replica, const Error& why);

  // Something of it does not match its checksum; all that does is right. Else like MarkBad, but it is remembered across
  // restarts.
  void MarkDamaged(const std::shared_ptr<Replica>& replica, const Error& why);
  // Lost blocks of a damaged replica were overwritten. Another report leads to a recovery, which finds what is left.
  void ReportAgain(const Replica& replica);
  std::set<InstanceId> TakeReportsToRepeat();
  // What an error of reading or changing it means: kCorrupt is damage, any other makes it bad.
  void Judge(const std::shared_ptr<Replica>& replica, const Error& why);
  // On a disk thread, without Replica::io: tries to mend header and table after a kCorrupt (ReplicaFile::Mend). False:
  // nothing is better than before.
  bool Mend(const std::shared_ptr<Replica>& replica, ReplicaFile& file);

  // Replicas that may be old copies (Suspects). kNotReady, told to the sink: this is one, also by what `file` has seen.
  Status CheckTrusted(const std::shared_ptr<Replica>& replica, const ReplicaFile& file);
  // A part has no older state, so it is never one.
  // The rest on a disk thread. All that are on that disk now become suspects: their number.
  size_t SuspectAll(Disk& disk);
  // The last process may have written to the chunk after the state in which the directory is.
  void DoubtTouched(Disk& disk, ChunkId chunk);
  // The number of its last write, if that was noted and the file has it; else 0.
  uint64_t LastNoted(Replica& replica, ReplicaFile& file);
  ChunkVersion VersionOf(ChunkId chunk, InstanceId instance);  // any thread; zero: not known

  // Part of it can be read only after a recovery: told to the sink (once).
  void ReportDoubt(const std::shared_ptr<Replica>& replica, const Error& why);
  // Of those on a disk, the first ones, also where they are damaged as well.
  std::vector<pb::ReplicaReport> InDoubt(const Disk& disk, size_t max) const;
  // A recovery has looked at it.
  void Settled(Replica& replica);
  // On a disk thread: replicas of that disk that were synced and then left alone for a while are cleaned (ReplicaFile).
  void CleanIdle(Disk& disk, Duration idle);
  // Replicas that are bad or need a recovery, and are not dropped yet: of those that are `wanted` up to `max`,
  // beginning behind the last one that was looked at.
  BadReports NextBadReports(size_t max, const std::function<bool(const pb::ReplicaReport&)>& wanted);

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

 private:
  using Name = ReplicaIndex::Name;
  // The Replicas of some chunks. Its lock is held while one of those chunks gains or loses a replica or a Replica; it
  // is taken after mutex_, and before a replica's.
  struct Shard {
    std::mutex mutex;
    std::map<Name, std::shared_ptr<Replica>> replicas;
  };

  Shard& ShardOf(ChunkId chunk) { return shards_[chunk.value & 0xff]; }
  std::shared_ptr<Replica> FindIn(Shard& shard, const Name& name);
  std::shared_ptr<Replica> FindOn(const Disk& disk, const Name& name);
  InstanceId NewestWhole(ChunkId chunk) const;
  static bool PutToRest(Replica& replica);
  bool HasChunk(ChunkId chunk) const;
  void Erase(const Replica& replica);
  Result<bool> Remove(const std::shared_ptr<Replica>& replica);
  static bool IsItsFile(Disk& disk, const Name& name, DiskFile& file);
  static bool Count(Disk& disk, const Name& name);
  void CleanOne(const std::shared_ptr<Replica>& replica);
  Status SyncMany(Disk& disk, const std::vector<std::shared_ptr<Replica>>& dirty);
  bool AllTrusted(const Disk& disk) const;
  Status Sweep(Disk& disk, const std::vector<std::shared_ptr<Replica>>& dirty);
  void NotePart(Disk& disk, const Name& name, const PartLabel& part);
  void ScanDisk(Disk& disk);
  void SaveIndex(Disk& disk);
  void Suspect(const Replica& replica);
  void CheckLastWrite(const Replica& replica, ReplicaFile& file);
  void CheckSequence(const Replica& replica, const ReplicaFile& file);
  void Watch(Disk& disk);
  static void SaveDamaged(Disk& disk);
  bool Report(const std::shared_ptr<Replica>& replica, const Error& why, bool damaged);
  void ReadHeaders(Disk& disk, std::shared_ptr<std::vector<Name>> names, size_t next, bool said = false);
  Status ReadOneHeader(Disk& disk, const Name& name);
  // A file on its way to be closed. A plain value; `io`: Replica::io, held until then.
  struct Closing {
    std::shared_ptr<Replica> replica;
    std::shared_ptr<ReplicaFile> file;
    std::unique_lock<std::shared_mutex> io;
  };
  void Opened(const std::shared_ptr<Replica>& replica);
  void Close(Closing one);
  void Tidy(Disk& disk);

  std::vector<std::unique_ptr<Disk>> disks_;
  const size_t open_files_;
  const uint64_t pack_bytes_;
  ChunkMetrics& metrics_;
  BadSink sink_;
  std::array<Shard, kBuckets> shards_;
  std::atomic<size_t> next_shard_{0};  // of ReleaseIdle
  std::atomic<uint64_t> freed_{0};     // replicas for which memory was taken and freed, since it was last given back
  std::atomic<int64_t> headers_left_{0};
  std::atomic<bool> stopping_{false};
  mutable std::mutex mutex_;  // guards open_, cluster_; taken before a replica's
  std::list<std::shared_ptr<Replica>> open_;
  std::string cluster_;
  mutable std::mutex bad_mutex_;  // guards what follows; taken after any other
  std::map<const Replica*, std::pair<pb::ReplicaReport, Error>> bad_;
  std::map<const Replica*, pb::ReplicaReport> in_doubt_;
  std::set<InstanceId> to_repeat_;
  const Replica* last_reported_ = nullptr;  // may be gone
};

}  // namespace shoal
