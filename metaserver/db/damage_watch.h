// DamageWatch: whoever finds the open database damaged says so here, and its owner hears of it at once.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>

namespace leveldb {
class DB;
}

namespace shoal::meta {

// Keeps the first finding. Owner: the database. Any thread. No errors.
class DamageWatch {
 public:
  void Note(const std::string& what);  // empty: nothing
  std::string found() const;           // empty: nothing
  // `listener` hears of the first finding, also of one made before. It is called before whoever has found the damage
  // goes on, on that thread, and must not call this object. Empty: nobody listens any more.
  void Listen(std::function<void(const std::string&)> listener);

  // The same database. Each read or write that fails for damage is noted before it returns.
  std::unique_ptr<leveldb::DB> Watch(std::unique_ptr<leveldb::DB> db);

 private:
  mutable std::mutex mutex_;  // guards what follows
  std::string found_;
  std::function<void(const std::string&)> listener_;
};

}  // namespace shoal::meta
