// MetadataScrubber: reads the metaserver's own database again, so that damage is found while there are backups.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <set>
#include <string>

#include "common/base/metrics.h"
#include "metaserver/db/options.h"
#include "metaserver/db/quiet_thread.h"

namespace shoal::pb {
class MetadataScrub;
}

namespace shoal::meta {

class Database;

inline constexpr char kScrubFile[] = "check.scrub";

// Where the scrubbing of the database is; kept in DIR/check.scrub (docs/internals/formats.md). A plain value.
struct MetadataScrubPosition {
  std::string cluster;  // whose database it is, for who repairs it: its own records of that may be damaged
  uint32_t incarnation = 0;
  uint64_t table = 0;           // the last one that was read; they are read in the order of their numbers
  int64_t pass_started_ns = 0;  // since 1970; 0: no pass is under way
  int64_t last_started_ns = 0;  // of the last pass that came to its end; 0: none did
  int64_t last_ended_ns = 0;
  uint64_t last_errors = 0;
  std::set<uint64_t> damaged;  // tables: they are looked at again after a start

  std::string Encode() const;
  static Result<MetadataScrubPosition> Decode(const std::string& text);
};

// Compares every block of every table with its checksum, as the disk has it, at most so many bytes a second
// (MetaServerOptions::scrub_rate), one pass after the other. LevelDB itself looks only at what somebody reads, and ends
// all writes when it merges a damaged table. Tables never change, so nobody waits for it. A thread of its own does it.
// Every few seconds it also looks whether the database's files are still there. What it finds goes to the database's
// DamageWatch. Owner: whoever owns the database, which outlives it. Stop is called on a plain thread, the rest on any.
class MetadataScrubber {
 public:
  MetadataScrubber(Database& database, const MetaServerOptions& options, Metrics& metrics);
  // All tables are also checked after the start and between passes, the more often the smaller they are.
  void Start();
  // For one of several metaservers. A standby reads nothing, and would find damage only when it takes over. So its
  // first check is at full speed.
  void StartForMember();
  // That first check has ended, and no damage is known. Also true if scrubbing is turned off.
  bool IsVerified() const;
  void Stop() { thread_.Stop(); }
  // With what reads have found. `next` stays empty where a repair is the way out.
  void Fill(pb::MetadataScrub* out) const;

 private:
  void Run();
  void Load();
  void Keep(bool now);
  // False: it shall end.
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
  const std::string dir_;  // of the database
  Gauge& last_gauge_;
  Gauge& damaged_gauge_;
  MetadataScrubPosition position_;
  SteadyTime kept_{}, look_at_{};
  SteadyTime verify_at_;
  std::atomic<bool> first_check_{false};
  mutable std::mutex mutex_;  // guards the next four
  MetadataScrubPosition shown_;
  double part_ = 0;                         // of the pass under way
  std::map<uint64_t, std::string> damage_;  // by table
  std::string gone_;                        // what LookAtFiles has found
  QuietThread thread_;                      // the last member: it uses the others
};

}  // namespace shoal::meta
