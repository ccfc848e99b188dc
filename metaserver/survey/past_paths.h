// PastPaths: where files were that are now in the trash or in snapshots.
#pragma once

#include <leveldb/db.h>

#include <map>
#include <memory>
#include <string>
#include <unordered_map>

#include "common/proto/record.pb.h"
#include "metaserver/db/scans.h"

namespace shoal::meta {

// Reads one state of the database, which outlives it. `snapshot` 0 is the live tree, with its removed directories.
// One thread at a time; owner: HeldWalk.
class PastPaths {
 public:
  PastPaths(leveldb::DB* db, const leveldb::Snapshot* state) : db_(db), state_(state) {}

  // An empty record if there is none.
  template <typename T>
  Result<T> Read(const Key& key) {
    TRY_ASSIGN(const ScannedRecord found, ReadBytes(key));
    return ParseScanned<T>(found);
  }
  Result<pb::InodeRecord> InodeIn(uint64_t snapshot, InodeId id);
  std::unique_ptr<leveldb::Iterator> From(const Key& first);
  Status ForEach(const Key& prefix, FunctionRef<Status(const ScannedRecord&)> each);

  // Whether the inode is `top` or below it, by its first name.
  Result<bool> IsBelow(uint64_t snapshot, InodeId id, InodeId top);
  // Of one that is: each name with a "/" in front. It reads the directories on the way; after a million entries it
  // gives numbers in place of names.
  Result<std::string> PathBelow(uint64_t snapshot, InodeId id, InodeId top);

 private:
  using Names = std::unordered_map<uint64_t, std::string>;
  Result<ScannedRecord> ReadBytes(const Key& key);
  Status ReadNames(uint64_t snapshot, InodeId directory, Names* names);

  leveldb::DB* db_;
  const leveldb::Snapshot* state_;
  std::map<std::pair<uint64_t, InodeId>, Names> names_;  // by snapshot and directory
  size_t buckets_read_ = 0;
};

}  // namespace shoal::meta
