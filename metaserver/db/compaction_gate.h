// CompactionGate: keeps reads from having the database rewritten all the time.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>

namespace leveldb {
class DB;
class Env;
}  // namespace leveldb

namespace shoal::meta {

// LevelDB merges a table into the next level once a few hundred reads have looked into it in vain, even if its filter
// answered them (Version::UpdateStats in its db/version_set.cc). No option turns that off. So look-ups in a large
// database have some 80 MB rewritten again and again, each time for seconds of a processor.
//
// LevelDB's background work passes through here. What writes have made necessary starts at once, anything else after a
// pause. Owner: the LogTracker. Any thread, but Guard on one at a time. No errors.
class CompactionGate {
 public:
  using Work = void (*)(void*);
  explicit CompactionGate(leveldb::Env& env) : env_(env) {}
  ~CompactionGate() { Guard(nullptr); }

  // While no database is guarded, all work starts at once. Call it with null before the database is closed, and before
  // CompactRange.
  void Guard(leveldb::DB* db, std::chrono::milliseconds pause = std::chrono::minutes(1));
  // Env::Schedule. LevelDB holds its mutex, and asks for no more until this is done.
  void Schedule(Work work, void* argument);
  // A new log was begun, so a memory table waits to be written.
  void Rotated();

  // Whether a level has outgrown its size, by the property "leveldb.stats"; also if that can't be understood.
  static bool IsOverfull(const std::string& stats);

 private:
  void Run(leveldb::DB* db, std::chrono::milliseconds pause);

  leveldb::Env& env_;
  std::mutex mutex_;  // guards what follows; LevelDB's is never taken under it
  std::condition_variable changed_;
  bool guarding_ = false;
  bool rotated_ = false;  // since work was last let through
  Work work_ = nullptr;   // that waits
  void* argument_ = nullptr;
  std::thread thread_;
};

}  // namespace shoal::meta
