// Trust: finds out which replicas can't be relied on, and keeps their reports for the metaserver.
#pragma once

#include <map>
#include <set>

#include "chunkserver/disk/disk.h"
#include "chunkserver/replica/age.h"
#include "chunkserver/store/metrics.h"
#include "common/base/mutex.h"

namespace shoal {

// Each finding is logged, counted and told to the sink once. Owner: the ReplicaStore. Any thread; what may touch a
// disk says so.
class Trust {
 public:
  // Called on any thread.
  using BadSink = std::function<void(const pb::ReplicaReport&, const Error&)>;
  using BadReports = std::vector<std::pair<pb::ReplicaReport, Error>>;
  using Held = std::shared_ptr<Replica>;

  Trust(ChunkMetrics& metrics, BadSink sink) : metrics_(metrics), sink_(std::move(sink)) {}

  // ---- damage (see Standing) ----

  void MarkBad(const Held& replica, const Error& why) { Report(*replica, why, false); }
  // It is remembered across restarts.
  void MarkDamaged(const Held& replica, const Error& why) { Report(*replica, why, true); }
  // What an error of reading or changing it means: kCorrupt is damage, a scarcity nothing, and any other makes it bad.
  void Judge(const Held& replica, const Error& why);
  // On a disk thread, without Replica::io: tries to mend header and table after a kCorrupt (ReplicaFile::Mend). False:
  // nothing is better than before.
  static bool Mend(const Held& replica, ReplicaFile& file);

  // ---- old copies: these gather the signs for JudgeAge. All but the first on a disk thread ----

  // kNotReady: it is suspect, also by what `file` has seen. A part has no older state, so it never is.
  Status CheckTrusted(const Held& replica, const ReplicaFile& file);
  static void CheckOpened(Replica& replica, ReplicaFile& file);
  // The last process may have written to it after the state in which its directory is.
  static void DoubtTouched(Replica& replica);
  // The number of its last write, if that was noted and the file has it; else 0.
  static uint64_t LastNoted(Replica& replica, ReplicaFile& file);
  // With Replica::io: applies a write, with the notes by which a copy from before it is recognised.
  Result<WriteEffect> Apply(const Held& replica, ReplicaFile& file, const WriteJob& job, bool created);

  // ---- reports ----

  // Part of it can be read only after a recovery.
  void ReportDoubt(const Held& replica, const Error& why);
  // Withdraws the reports that no longer hold, after it was raised, set aside or dropped.
  void Review(const Replica& replica);
  // Those on a disk that need a recovery, the first ones, also where they are damaged as well.
  std::vector<pb::ReplicaReport> InDoubt(const Disk& disk, size_t max) const;
  // Replicas that are bad or need a recovery: of those that are `wanted` up to `max`, beginning behind the last one
  // that was looked at.
  BadReports NextBadReports(size_t max, const std::function<bool(const pb::ReplicaReport&)>& wanted);
  // Lost blocks of these were overwritten. Another report leads to a recovery, which finds what is left.
  std::set<InstanceId> TakeReportsToRepeat();
  // False: a write or sync has failed there. What that has left is not trusted after the next start either.
  bool AllTrusted(const Disk& disk) const;

 private:
  void Report(Replica& replica, const Error& why, bool damaged);

  ChunkMetrics& metrics_;
  const BadSink sink_;
  mutable Mutex mutex_;  // taken before a replica's own, and after any other
  std::map<const Replica*, std::pair<pb::ReplicaReport, Error>> bad_ SHOAL_GUARDED_BY(mutex_);
  std::map<const Replica*, pb::ReplicaReport> in_doubt_ SHOAL_GUARDED_BY(mutex_);
  std::set<InstanceId> to_repeat_ SHOAL_GUARDED_BY(mutex_);
  const Replica* last_reported_ SHOAL_GUARDED_BY(mutex_) = nullptr;  // may be gone
};

}  // namespace shoal
