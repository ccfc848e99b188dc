// HeldWalk: the data that only the trash or snapshots hold, as the last part of a FileWalk.
#pragma once

#include <optional>
#include <unordered_set>
#include <vector>

#include "metaserver/db/scans.h"
#include "metaserver/survey/file_walk.h"
#include "metaserver/survey/past_paths.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// Meets each deleted file in the trash, and of each file in a snapshot the chunks that the live one has no longer:
// once, in the newest snapshot that has them. From the root it meets all of these; from another directory those that
// were below it, in the areas that are above or below it now. One thread at a time; owner: FileWalk.
class HeldWalk {
 public:
  HeldWalk(const DbReader& reader, InodeId start) : reader_(reader), paths_(reader), start_(start) {}
  // Looks at one record. False: that was all.
  Result<bool> Step(WalkVisitor& visitor);
  bool may_repeat() const;  // as in FileWalk

 private:
  // The records that begin with a key.
  struct Range {
    Key prefix;
    bool below_start = false;  // known of all of them
    std::optional<Cursor> cursor;
  };
  struct File {
    InodeId id;
    uint64_t snapshot = 0;  // 0: it is in the trash, with this name
    pb::RemovedName name;
  };

  Status Plan();
  Status Take(const ScannedRecord& record, bool below_start, WalkVisitor& visitor);
  Status TakeRemoved(const ScannedRecord& record, bool below_start, WalkVisitor& visitor);
  Status TakeUnlinked(const ScannedRecord& record, WalkVisitor& visitor);
  Status TakePast(const ScannedRecord& record, bool below_start, WalkVisitor& visitor);
  Status TakeExtent(const ScannedRecord& record, WalkVisitor& visitor);
  // False: it is not below the start.
  Result<bool> Begin(File file, bool below_start, WalkVisitor& visitor);
  Status End(WalkVisitor& visitor);
  // Leaves `path` if the file's directories are not known.
  Status FindPath(const File& file, std::string* path);

  const DbReader reader_;
  PastPaths paths_;
  const InodeId start_;
  bool planned_ = false;
  AreaTable areas_;
  std::vector<Range> ranges_;            // the last one is read
  std::optional<File> file_;             // that the visitor has begun
  std::unordered_set<uint64_t> linked_;  // met files with several names in the trash
};

}  // namespace shoal::meta
