// PastPaths: where files were that are now in the trash or in snapshots.
#pragma once

#include <map>
#include <string>
#include <unordered_map>

#include "common/proto/record.pb.h"
#include "metaserver/db/db_reader.h"

namespace shoal::meta {

// Reads one state of the database, which outlives it. `snapshot` 0 is the live tree, with its removed directories.
// One thread at a time; owner: HeldWalk.
class PastPaths {
 public:
  explicit PastPaths(const DbReader& reader) : reader_(reader) {}

  // An empty record if there is none.
  Result<pb::InodeRecord> InodeIn(uint64_t snapshot, InodeId id);

  // Whether the inode is `top` or below it, by its first name.
  Result<bool> IsBelow(uint64_t snapshot, InodeId id, InodeId top);
  // Of one that is: each name with a "/" in front. It reads the directories on the way; after a million entries it
  // gives numbers in place of names.
  Result<std::string> PathBelow(uint64_t snapshot, InodeId id, InodeId top);

 private:
  using Names = std::unordered_map<uint64_t, std::string>;
  Status ReadNames(uint64_t snapshot, InodeId directory, Names* names);

  const DbReader reader_;
  std::map<std::pair<uint64_t, InodeId>, Names> names_;  // by snapshot and directory
  size_t buckets_read_ = 0;
};

}  // namespace shoal::meta
