// A LevelDB snapshot for as long as somebody reads it.
#pragma once

#include <leveldb/db.h>

namespace shoal::meta {

// Taken and released by any thread. The database outlives it.
class HeldSnapshot {
 public:
  explicit HeldSnapshot(leveldb::DB* db) : db_(db), snapshot_(db->GetSnapshot()) {}
  ~HeldSnapshot() { db_->ReleaseSnapshot(snapshot_); }
  HeldSnapshot(const HeldSnapshot&) = delete;
  HeldSnapshot& operator=(const HeldSnapshot&) = delete;
  const leveldb::Snapshot* get() const { return snapshot_; }

 private:
  leveldb::DB* db_;
  const leveldb::Snapshot* snapshot_;
};

}  // namespace shoal::meta
