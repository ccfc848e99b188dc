// FileWalk: all files under a directory, as a snapshot of the metadata has them, a part at a time.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/held_snapshot.h"

namespace shoal::meta {

class HeldWalk;

// What a walk tells of what it finds. Called on the thread that steps.
class WalkVisitor {
 public:
  virtual ~WalkVisitor() = default;
  // Each file once (one with several names up to a bound), then its chunks in order, then its end. `path` is below the
  // start; empty: the start itself.
  virtual void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) = 0;
  virtual void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) = 0;
  virtual void EndFile() = 0;
  // In place of BeginFile for a file in the trash or in a snapshot, with a label for its path.
  virtual void BeginHeldFile(const std::string& label, InodeId inode, const pb::InodeRecord& record) {
    BeginFile(label, inode, record);
  }
  // Before the end of such a file. Not null: it is reported, so its path is worth the search, and is put there.
  virtual std::string* ReportedPath() { return nullptr; }
  // The step ends here.
  virtual bool Full() const = 0;

 protected:
  // False if it was asked of this shared chunk before. It remembers a million.
  bool IsFirstVisit(ChunkId chunk, const pb::ChunkRecord& record);
  bool may_repeat() const;  // it remembers no more

 private:
  std::unordered_set<uint64_t> shared_;
};

// Goes through directories depth first. It lists the names of one step ahead, and shares the reading of their inodes
// and first chunks among `threads`. Beyond those its memory is that of the longest path, and of the inodes with several
// names (a million, at most; those beyond are met once for each name). After a directory comes what the trash and
// snapshots hold of it (HeldWalk); other files without a name are not met. Called by one thread at a time; owner: who
// asked. It holds a snapshot of LevelDB, which outlives it.
class FileWalk {
 public:
  FileWalk(leveldb::DB* db, InodeId start, size_t threads = 1);
  ~FileWalk();

  // Goes on until the visitor is full, `steps` records were looked at, or the end. kIo and kCorrupt from LevelDB.
  Status Step(WalkVisitor& visitor, size_t steps);
  bool done() const { return done_; }
  uint64_t directories() const { return directories_; }
  uint64_t others() const { return others_; }  // neither file nor directory
  bool may_repeat() const;                     // it remembers no more inodes with several names

 private:
  // A directory that is being gone through.
  struct Frame {
    InodeId inode;
    size_t path = 0;  // length of its own path
    Key next;         // the bucket of entries to look at
    int in_bucket = 0;
  };
  // A name that is listed, and not yet visited.
  struct Named {
    std::string path;
    InodeId inode;
    Status read;
    std::optional<pb::InodeRecord> record;
    std::optional<ChunkId> chunk;  // at index 0
    pb::ChunkRecord chunk_record;
  };
  Status List(size_t steps);
  void Descend(InodeId directory);
  void ReadAhead();
  Status Read(Named& named) const;
  Status ReadChunk(ChunkId chunk, pb::ChunkRecord* record) const;
  Status Visit(Named& named, WalkVisitor& visitor);
  Status NextChunk(Cursor& cursor, WalkVisitor& visitor);
  bool HasNames() const { return !ahead_.empty() || !frames_.empty() || !untyped_.empty(); }

  const HeldSnapshot snapshot_;
  const DbReader reader_;
  InodeId start_;
  const size_t threads_;
  bool started_ = false, done_ = false, held_may_repeat_ = false;
  std::string path_;
  std::vector<Frame> frames_;
  std::deque<Named> ahead_;
  std::vector<Named> untyped_;  // directories that no entry has called one: the start, or by damage
  InodeId file_;                // whose chunks come next; none: entries come next
  uint64_t file_size_ = 0;
  Key next_extent_;
  std::unordered_set<uint64_t> seen_;
  std::unique_ptr<HeldWalk> held_;
  uint64_t directories_ = 0, others_ = 0;
};

}  // namespace shoal::meta
