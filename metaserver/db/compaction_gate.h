// CompactionGate: limits the LevelDB compactions that reads trigger.
#pragma once

#include <chrono>
#include <string>
#include <thread>

#include "common/base/mutex.h"

namespace leveldb {
class DB;
class Env;
}  // namespace leveldb

namespace shoal::meta {

// Delays LevelDB's read-triggered compactions. LevelDB compacts a table once enough reads (one per 16 KiB of its size)
// have searched it in vain, even if its filter answered them (Version::UpdateStats in its db/version_set.cc), and no
// option turns that off. In a large database, lookups would thus rewrite about 80 MB over and over, at seconds of CPU
// time each.
//
// All of LevelDB's background work is scheduled through this class. Work that writes made necessary starts at once,
// other work after a pause. Owner: the LogTracker. Any thread, but only one at a time may call Guard.
class CompactionGate {
 public:
  using Work = void (*)(void*);
  explicit CompactionGate(leveldb::Env& env) : env_(env) {}
  ~CompactionGate() { Guard(nullptr); }

  // Starts delaying the read-triggered compactions of `db` by `pause`. With null, stops, so that all work starts at
  // once. Call it with null before closing the database, and before CompactRange.
  void Guard(leveldb::DB* db, std::chrono::milliseconds pause = std::chrono::minutes(1));
  // Implements Env::Schedule. LevelDB calls it with its mutex held, and schedules no more work until `work` has run.
  void Schedule(Work work, void* argument);
  // Notes that LevelDB began a new log. A memtable then needs flushing, so delayed work starts at once.
  void Rotated();

  // Returns whether `stats`, the property "leveldb.stats", shows a level over its size limit. Also true if it can't be
  // parsed.
  static bool IsOverfull(const std::string& stats);

 private:
  void Run(leveldb::DB* db, std::chrono::milliseconds pause);

  leveldb::Env& env_;
  Mutex mutex_;  // guards the fields below; LevelDB's mutex is never taken under it
  CondVar changed_;
  bool guarding_ SHOAL_GUARDED_BY(mutex_) = false;
  bool rotated_ SHOAL_GUARDED_BY(mutex_) = false;  // LevelDB has begun a new log since its last background job started
  Work work_ SHOAL_GUARDED_BY(mutex_) = nullptr;   // the delayed work, or null
  void* argument_ SHOAL_GUARDED_BY(mutex_) = nullptr;
  std::thread thread_;
};

}  // namespace shoal::meta
