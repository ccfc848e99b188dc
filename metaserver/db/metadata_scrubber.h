// MetadataScrubber: rereads the metaserver's database regularly, so that damage is found while backups can still repair
// it.
#pragma once

#include <atomic>
#include <map>
#include <set>
#include <string>

#include "common/base/metrics.h"
#include "common/base/mutex.h"
#include "metaserver/db/options.h"
#include "metaserver/db/quiet_thread.h"

namespace shoal::pb {
class MetadataScrub;
}

namespace shoal::meta {

class Database;

inline constexpr char kScrubFile[] = "check.scrub";

// The progress of scrubbing the database. Stored in DIR/check.scrub (docs/internals/formats.md).
struct MetadataScrubPosition {
  std::string cluster;  // the database's cluster, for a repair when the database's own record of it is damaged
  uint32_t incarnation = 0;
  uint64_t table = 0;           // the last table checked; tables are checked in order of file number
  int64_t pass_started_ns = 0;  // when the current pass began, in Unix time; 0: no pass is under way
  int64_t last_started_ns = 0;  // start of the last completed pass; 0: none completed
  int64_t last_ended_ns = 0;
  uint64_t last_errors = 0;
  std::set<uint64_t> damaged;  // the damaged tables, which are checked again after a restart

  std::string Encode() const;
  static Result<MetadataScrubPosition> Decode(const std::string& text);
};

// Verifies the checksum of every block of every LevelDB table from the disk, in repeated passes on its own thread,
// limited to MetaServerOptions::scrub_rate. LevelDB itself verifies only what is read, and refuses all writes once a
// compaction meets a damaged table. Tables are immutable, so scrubbing blocks nobody. Every few seconds it also checks
// that the database's files still exist. Findings go to the database's DamageWatch.
//
// The database must outlive it. Call Stop on a thread without an event loop, and the rest on any thread.
class MetadataScrubber {
 public:
  MetadataScrubber(Database& database, const MetaServerOptions& options, Metrics& metrics);
  // Starts scrubbing, unless the rate is 0. Besides the scheduled passes, all tables are checked after the start and
  // between passes, more often the smaller the database is.
  void Start();
  // Starts scrubbing on a metaserver in a group with standbys, with a first check at full speed. A standby serves no
  // reads, and might otherwise find damage only when it takes over.
  void StartForMember();
  // Returns whether no damage is known and StartForMember's full-speed check, if any, has finished. With scrubbing off,
  // there is no such check.
  bool IsVerified() const;
  void Stop() { thread_.Stop(); }
  // Fills `out` with the progress and the known damage, including damage that ordinary reads found. Sets `out->next`,
  // the advice to the operator, only if files are missing or the manifest or log is damaged; other damage calls for a
  // repair.
  void Fill(pb::MetadataScrub* out) const;

 private:
  void Run();
  void Load();
  void Keep(bool now);
  // Pass, Verify and Check return false if the thread was told to stop.
  bool Pass();
  bool Verify();
  bool Check(uint64_t number, uint64_t size);
  void SetDamage(uint64_t number, std::string what);
  bool Pace(uint64_t bytes);
  void LookAtFiles();
  std::string WhatIsGone() const;
  std::map<uint64_t, uint64_t> Tables() const;
  std::string PathOf(uint64_t number) const;

  Database& database_;
  const MetaServerOptions& options_;
  const std::string cluster_;
  const uint32_t incarnation_;
  Files& files_;
  const std::string dir_;  // the database's directory
  Gauge& last_gauge_;
  Gauge& damaged_gauge_;
  MetadataScrubPosition position_;
  SteadyTime kept_{}, look_at_{};
  SteadyTime verify_at_;
  std::atomic<bool> first_check_{false};
  mutable Mutex mutex_;
  MetadataScrubPosition shown_ SHOAL_GUARDED_BY(mutex_);
  double part_ SHOAL_GUARDED_BY(mutex_) = 0;  // the completed fraction of the current pass
  // A description of the damage, by table file number.
  std::map<uint64_t, std::string> damage_ SHOAL_GUARDED_BY(mutex_);
  std::string gone_ SHOAL_GUARDED_BY(mutex_);  // describes missing or damaged database files; empty if there are none
  QuietThread thread_;                         // declared last, because the thread uses the other members
};

}  // namespace shoal::meta
