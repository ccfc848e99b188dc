// WalkThread: a thread for long reads of the database.
#pragma once

#include "metaserver/db/reader_pool.h"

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
  ReaderPool pool_{1};
};

}  // namespace shoal::meta
