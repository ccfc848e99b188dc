// TreeChunks: lists the chunks of a file or a directory tree.
#pragma once

#include <vector>

#include "metaserver/db/scans.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A plain value.
struct FileChunk {
  InodeId file;
  ChunkId chunk;
};

// Reads a page at a time through ordinary operations, so it also works in a snapshot. In the live tree it can miss
// what is renamed meanwhile. Owner: the task that calls it; namespace thread. Errors: the store's.
class TreeChunks {
 public:
  // `snapshot`: 0 for the live tree. It need not be listed.
  TreeChunks(Driver& driver, Store& store, InodeId top, uint64_t snapshot)
      : driver_(driver), store_(store), snapshot_(snapshot), inodes_{top} {}

  bool done() const { return inodes_.empty() && scans_.empty(); }
  // Of the live directories so far, and their change times; 0 for none. If a later walk ends with the same digest, this
  // one has missed nothing.
  uint64_t digest() const { return digest_; }
  // Until `done`. A page may be empty.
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
  std::vector<InodeId> inodes_;  // found, and not read yet
  std::vector<Key> scans_;       // the next entry of a directory, or the next extent of a file
  uint64_t digest_ = 0;
};

}  // namespace shoal::meta
