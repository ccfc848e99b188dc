// TreeChunks: lists the chunks of a file or a directory tree.
#pragma once

#include <vector>

#include "metaserver/db/scans.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A chunk, and the file in which it was found.
struct FileChunk {
  InodeId file;
  ChunkId chunk;
};

// Lists the chunks below `top` a page at a time. It reads through ordinary metadata operations, so it also works in a
// snapshot. In the live tree it can miss files that are renamed during the walk. Returns the store's errors. Owner: the
// calling task; namespace thread.
class TreeChunks {
 public:
  // `snapshot` is the snapshot to read, or 0 for the live tree. It may be one that is recorded but not yet visible to
  // clients.
  TreeChunks(Driver& driver, Store& store, InodeId top, uint64_t snapshot)
      : driver_(driver), store_(store), snapshot_(snapshot), inodes_{top} {}

  bool done() const { return inodes_.empty() && scans_.empty(); }
  // Returns a hash of the ids and ctimes of the directories visited so far; 0 if there were none, or when walking a
  // snapshot. If a second walk ends with the same hash, no directory changed, so this walk missed no renamed file.
  uint64_t digest() const { return digest_; }
  // Returns the next page of chunks, which may be empty. Requires !done().
  Task<Result<std::vector<FileChunk>>> Next();

 private:
  struct Page {
    std::vector<InodeId> inodes;
    std::vector<Key> scans;
    std::vector<FileChunk> chunks;
    uint64_t digest = 0;
  };

  Status ReadInodes(View& view, Page* page) const;
  static Status ReadScanned(View& view, const Key& first, const NumberPage& numbers, Page* page);
  static Status ReadExtent(View& view, InodeId file, uint64_t index, Page* page);

  Driver& driver_;
  Store& store_;
  const uint64_t snapshot_;
  std::vector<InodeId> inodes_;  // inodes that the walk has found but not read yet
  std::vector<Key> scans_;       // for each unfinished scan of a directory's entries or a file's extents, its next key
  uint64_t digest_ = 0;
};

}  // namespace shoal::meta
