// HeldWalk: visits the file data that only the trash or snapshots still keep. It is the last phase of a FileWalk.
#pragma once

#include <optional>
#include <unordered_set>
#include <vector>

#include "metaserver/db/scans.h"
#include "metaserver/survey/file_walk.h"
#include "metaserver/survey/past_paths.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// Visits file data that is no longer in the live tree: each deleted file in the trash, and each chunk that only
// snapshots still have (once, in the newest such snapshot).
// A walk from the root visits all of it. A walk from another directory visits what was below that directory, and
// searches only the trash and snapshots of directories that are now above or below it. One thread at a time; owner:
// FileWalk.
class HeldWalk {
 public:
  HeldWalk(const DbReader& reader, InodeId start) : reader_(reader), paths_(reader), start_(start) {}
  // Advances the walk by one database record. Returns false when the walk is finished.
  Result<bool> Step(WalkVisitor& visitor);
  bool may_repeat() const;  // true if too many hard-linked files were seen to remember, so some may be visited again

 private:
  // A scan over the records whose keys begin with `prefix`.
  struct Range {
    Key prefix;
    bool below_start = false;  // all these records are known to lie below the walk's start directory
    std::optional<Cursor> cursor;
  };
  struct File {
    InodeId id;
    uint64_t snapshot = 0;  // the snapshot that has the file, or 0 if it is in the trash under `name`
    pb::RemovedName name;
  };

  Status Plan();
  Status Take(const ScannedRecord& record, bool below_start, WalkVisitor& visitor);
  Status TakeRemoved(const ScannedRecord& record, bool below_start, WalkVisitor& visitor);
  Status TakeUnlinked(const ScannedRecord& record, WalkVisitor& visitor);
  Status TakePast(const ScannedRecord& record, bool below_start, WalkVisitor& visitor);
  Status TakeExtent(const ScannedRecord& record, WalkVisitor& visitor);
  // Announces `file` to the visitor. Returns false, and skips the file, if it is not below the start directory.
  Result<bool> Begin(File file, bool below_start, WalkVisitor& visitor);
  Status End(WalkVisitor& visitor);
  // Sets `*path` to the file's path relative to the walk's start directory. Leaves it unchanged for a file in the trash
  // whose former directory is not below the start directory.
  Status FindPath(const File& file, std::string* path);

  const DbReader reader_;
  PastPaths paths_;
  const InodeId start_;
  bool planned_ = false;
  AreaTable areas_;
  std::vector<Range> ranges_;  // scans still to do; the last element is the current one
  std::optional<File> file_;   // the file that was announced to the visitor and not yet ended
  // Visited inodes that have several names in the trash, to skip their other names.
  std::unordered_set<uint64_t> linked_;
};

}  // namespace shoal::meta
