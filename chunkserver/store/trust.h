// Trust: finds out which replicas can't be relied on, and keeps their reports for the metaserver.
#pragma once

#include <map>
#include <set>

#include "chunkserver/disk/disk.h"
#include "chunkserver/replica/age.h"
#include "chunkserver/store/metrics.h"
#include "common/base/mutex.h"

namespace shoal {

// Records which replicas are unusable ("bad"), have some corrupt blocks ("damaged"), or need a recovery. Logs each new
// finding once, and passes it to a callback. Owned by the ReplicaStore. Thread-safe; methods that must run on a disk
// thread say so.
class Trust {
 public:
  // Receives each new report about a replica, on any thread.
  using BadSink = std::function<void(const pb::ReplicaReport&, const Error&)>;
  using BadReports = std::vector<std::pair<pb::ReplicaReport, Error>>;
  using Held = std::shared_ptr<Replica>;

  Trust(ChunkMetrics& metrics, BadSink sink) : metrics_(metrics), sink_(std::move(sink)) {}

  // ---- Recording that a replica is bad (unusable) or has damaged blocks ----

  void MarkBad(const Held& replica, const Error& why) { Report(*replica, why, false); }
  // Marks the replica as having some damaged blocks. This is remembered across restarts.
  void MarkDamaged(const Held& replica, const Error& why) { Report(*replica, why, true); }
  // Handles an error from reading or changing the replica. kCorrupt means that only some blocks are damaged. Most other
  // errors mark the whole replica as unusable. A lack of resources, or a read-only disk with nothing unsynced, is
  // recorded as the disk's problem and leaves the replica unmarked.
  void Judge(const Held& replica, const Error& why);
  // Tries to repair the file's header and checksum table after a kCorrupt error. Returns whether it repaired anything.
  // Call on a disk thread, without holding Replica::io.
  static bool Mend(const Held& replica, ReplicaFile& file);

  // ---- Detecting outdated copies of replicas. Call these on a disk thread, except CheckTrusted. ----

  // Returns kNotReady if the replica may be an outdated copy: it is already listed as one, or `file` has noticed that
  // another program overwrote it. An overwritten erasure-coded part is instead marked bad, with kCorrupt.
  Status CheckTrusted(const Held& replica, const ReplicaFile& file);
  static void CheckOpened(Replica& replica, ReplicaFile& file);
  // Marks the replica as needing a recovery, because it may lack a write that the previous process made.
  static void DoubtTouched(Replica& replica);
  // Returns the number of the replica's last write if DIR/history records that write and the file contains it, else 0.
  static uint64_t LastNoted(Replica& replica, ReplicaFile& file);
  // Applies a write, and records it in DIR/history so that a copy of the file from before the write can be recognized.
  // Requires Replica::io.
  Result<WriteEffect> Apply(const Held& replica, ReplicaFile& file, const WriteJob& job, bool created);

  // ---- reports ----

  // Reports to the metaserver that the replica may have lost writes, and needs a recovery before all of it can be read.
  void ReportDoubt(const Held& replica, const Error& why);
  // Forgets the replica's problem reports that no longer apply. Call after raising the replica's version, taking it out
  // of service or deleting it.
  void Review(const Replica& replica);
  // Returns the reports of up to `max` replicas on `disk` that need a recovery, including those that are also damaged.
  std::vector<pb::ReplicaReport> InDoubt(const Disk& disk, size_t max) const;
  // Returns up to `max` reports of replicas that are faulty or need a recovery, skipping those for which `wanted` is
  // false. Each call continues round-robin where the previous one stopped.
  BadReports NextBadReports(size_t max, const std::function<bool(const pb::ReplicaReport&)>& wanted);
  // Returns the replicas in which writes have overwritten lost blocks (good on no replica) since the last call.
  // Reporting them to the metaserver again triggers a recovery, which finds out what damage remains.
  std::set<InstanceId> TakeReportsToRepeat();
  // Returns false if a replica on `disk` is marked unusable for a reason other than corruption or a missing file, such
  // as a failed write or sync. The shutdown must then not be recorded as clean, or the next startup would trust that
  // replica's file.
  bool AllTrusted(const Disk& disk) const;

 private:
  void Report(Replica& replica, const Error& why, bool damaged);

  ChunkMetrics& metrics_;
  const BadSink sink_;
  mutable Mutex mutex_;  // Lock order: after Replica::sync and Replica::io, and before a Replica's internal mutex.
  std::map<const Replica*, std::pair<pb::ReplicaReport, Error>> bad_ SHOAL_GUARDED_BY(mutex_);
  std::map<const Replica*, pb::ReplicaReport> in_doubt_ SHOAL_GUARDED_BY(mutex_);
  std::set<InstanceId> to_repeat_ SHOAL_GUARDED_BY(mutex_);
  // Where NextBadReports continues in bad_. Never dereference it: the replica may have been freed.
  const Replica* last_reported_ SHOAL_GUARDED_BY(mutex_) = nullptr;
};

}  // namespace shoal
