// HeldSnapshot: an RAII wrapper for a LevelDB snapshot.
#pragma once

#include <leveldb/db.h>

namespace shoal::meta {

// Holds a LevelDB snapshot until destroyed. Any thread may create or destroy it. The database must outlive it.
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
