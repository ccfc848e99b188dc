// WalkThread: a thread for long reads of the database.
#pragma once

#include "common/base/work_queue.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

// A thread that reads LevelDB for walks, so that neither the namespace thread nor those who wait for cold records
// notice. Owner: who walks.
class WalkThread {
 public:
  WalkThread(EventLoop& loop, leveldb::DB* db) : loop_(loop), db_(db) {}
  // Runs `job` there, with LevelDB as far as it is logged.
  Task<void> Run(FunctionRef<void(leveldb::DB*)> job);

 private:
  EventLoop& loop_;
  leveldb::DB* const db_;
  WorkQueue pool_{"walk"};
};

}  // namespace shoal::meta
