// FileWalk: visits all files below a directory, in steps, as of one LevelDB snapshot.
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

// Receives the files and chunks that a FileWalk finds. Its methods run on the thread that calls FileWalk::Step.
class WalkVisitor {
 public:
  virtual ~WalkVisitor() = default;
  // For each file, the walk calls BeginFile, then Chunk for its chunks in order, then EndFile. A file with several hard
  // links is visited once, unless there are too many such files to remember. `path` is relative to the walk's start,
  // and empty for the start itself.
  virtual void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) = 0;
  virtual void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) = 0;
  virtual void EndFile() = 0;
  // Called instead of BeginFile for a file that only the trash or a snapshot still has. `label` describes the file in
  // place of its path.
  virtual void BeginHeldFile(const std::string& label, InodeId inode, const pb::InodeRecord& record) {
    BeginFile(label, inode, record);
  }
  // Called before EndFile for a file in the trash or a snapshot, whose path is costly to find. Return a string in which
  // the walk is to store the path, or null if the file will not be reported.
  virtual std::string* ReportedPath() { return nullptr; }
  // Returns true if the visitor has collected enough for now, which ends the current FileWalk::Step.
  virtual bool Full() const = 0;

 protected:
  // Returns false if `chunk` is shared between files and was passed to this function before. Remembers up to a million
  // shared chunks; for further ones it returns true each time.
  bool IsFirstVisit(ChunkId chunk, const pb::ChunkRecord& record);
  bool may_repeat() const;  // true if IsFirstVisit can't remember any more chunks, so that some may be counted twice

 private:
  std::unordered_set<uint64_t> shared_;
};

// Walks a directory tree depth first, in a LevelDB snapshot that it holds; the database must outlive it. It lists one
// step's worth of names ahead, and reads their inodes and first chunks on up to `threads` threads. Apart from those, it
// keeps in memory only the current path and up to a million inodes with several hard links. Further such inodes are
// visited once per name.
//
// After the live tree, it visits the tree's files that only the trash or snapshots still have (HeldWalk). Other files
// without a name are not visited. Use from one thread at a time.
class FileWalk {
 public:
  FileWalk(leveldb::DB* db, InodeId start, size_t threads = 1);
  ~FileWalk();

  // Continues the walk until the visitor is full, about `steps` records have been visited, or the walk ends. Returns
  // kIo or kCorrupt if reading LevelDB fails.
  Status Step(WalkVisitor& visitor, size_t steps);
  bool done() const { return done_; }
  uint64_t directories() const { return directories_; }
  // The number of inodes seen that are neither regular files nor directories.
  uint64_t others() const { return others_; }
  // Returns true if there were too many hard-linked files to remember, so that some may be visited twice.
  bool may_repeat() const;

 private:
  // A directory whose entries are being listed.
  struct Frame {
    InodeId inode;
    size_t path = 0;  // the length of this directory's path, which is a prefix of `path_`
    Key next;         // the key of the next record of directory entries to read
    int in_bucket = 0;
  };
  // A directory entry that has been listed but not yet passed to the visitor, with the records read ahead for it.
  struct Named {
    std::string path;
    InodeId inode;
    Status read;
    std::optional<pb::InodeRecord> record;
    std::optional<ChunkId> chunk;  // the file's first chunk, if it has one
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
  // Directories still to be listed that were recognized only by their inode: the walk's start, and any whose directory
  // entry has the wrong type because of corruption.
  std::vector<Named> untyped_;
  InodeId file_;  // the file whose remaining chunks are being visited; unset between files
  uint64_t file_size_ = 0;
  Key next_extent_;
  std::unordered_set<uint64_t> seen_;
  std::unique_ptr<HeldWalk> held_;
  uint64_t directories_ = 0, others_ = 0;
};

}  // namespace shoal::meta
