// DamageWatch: collects reports of damage in the open database, and notifies its owner at once.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/base/mutex.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

// Records the first report of damage in the database. Owner: the database. Any thread.
class DamageWatch {
 public:
  void Note(const std::string& what);  // ignores an empty `what`
  std::string found() const;           // the first report, or "" if there was none
  // Sets the function to call with the first report of damage; it is called at once if there already is one. It runs
  // synchronously on the reporting thread, and must not call this object. An empty function removes the listener.
  void Listen(std::function<void(const std::string&)> listener);

  // Wraps `db`, so that a read or write that fails with a corruption error is reported here before it returns. An
  // iterator's error is reported when its status() is called. Cache-only reads (CachedReadsOnly) are not reported.
  std::unique_ptr<leveldb::DB> Watch(std::unique_ptr<leveldb::DB> db);

 private:
  mutable Mutex mutex_;
  std::string found_ SHOAL_GUARDED_BY(mutex_);
  std::function<void(const std::string&)> listener_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal::meta
