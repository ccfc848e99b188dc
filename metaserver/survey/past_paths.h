// PastPaths: reconstructs the paths of files that are in the trash or in snapshots.
#pragma once

#include <map>
#include <string>
#include <unordered_map>

#include "common/proto/record.pb.h"
#include "metaserver/db/db_reader.h"

namespace shoal::meta {

// Looks up inodes and paths in one state of the database, which must outlive this object. A `snapshot` of 0 means the
// live tree, including directories in the trash. One thread at a time; owner: HeldWalk.
class PastPaths {
 public:
  explicit PastPaths(const DbReader& reader) : reader_(reader) {}

  // Returns the inode as it was in `snapshot`, or an empty record if it did not exist there.
  Result<pb::InodeRecord> InodeIn(uint64_t snapshot, InodeId id);

  // Returns true if `id` is `top` or lies below it. Of several hard links, only the one in the parent directory that
  // the inode records is followed.
  Result<bool> IsBelow(uint64_t snapshot, InodeId id, InodeId top);
  // Returns the path of `id` relative to `top`, as "/a/b". Requires IsBelow(snapshot, id, top). Finds the names by
  // reading the directories on the way. Once this object has read a million records of directory entries, it reads no
  // more directories and shows inode numbers for unknown names.
  Result<std::string> PathBelow(uint64_t snapshot, InodeId id, InodeId top);

 private:
  using Names = std::unordered_map<uint64_t, std::string>;
  Status ReadNames(uint64_t snapshot, InodeId directory, Names* names);

  const DbReader reader_;
  std::map<std::pair<uint64_t, InodeId>, Names> names_;  // cached entry names, by snapshot and directory
  size_t buckets_read_ = 0;
};

}  // namespace shoal::meta
