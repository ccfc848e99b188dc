// WalkThread: a thread for long reads of the database.
#pragma once

#include "common/base/work_queue.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

// A separate thread for long LevelDB scans, so that they delay neither the namespace thread nor the reads that serve
// cache misses.
class WalkThread {
 public:
  WalkThread(EventLoop& loop, leveldb::DB* db) : loop_(loop), db_(db) {}
  // Runs `job` on this object's thread. The job sees the changes that have been written to LevelDB so far.
  Task<void> Run(FunctionRef<void(leveldb::DB*)> job);

 private:
  EventLoop& loop_;
  leveldb::DB* const db_;
  WorkQueue pool_{"walk"};
};

}  // namespace shoal::meta
