// ChunkPass: one pass over the chunk records of a LevelDB snapshot, in one go or in parts.
#pragma once

#include "common/proto/record.pb.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/held_snapshot.h"

namespace shoal::meta {

// Iterates over the chunk records in a LevelDB snapshot. An unparsable record is skipped, but the pass then ends with
// kCorrupt, so that the caller does not present its counts as complete. Does not fill LevelDB's cache. Blocks; one
// thread at a time.
class ChunkPass {
 public:
  // Takes a LevelDB snapshot. `range` must be a range of chunk keys, such as left() of another pass.
  explicit ChunkPass(leveldb::DB* db, const std::atomic<bool>* stop = nullptr, const ScanRange& range = KeyKind::kChunk)
      : snapshot_(db), reader_{db, snapshot_.get(), false, stop}, left_(range) {}

  // Visits up to `most` more chunks. kIo and kCancelled end the pass before it is done.
  Status Run(FunctionRef<void(ChunkId, const pb::ChunkRecord&)> visit, size_t most = SIZE_MAX);
  bool done() const { return done_; }
  const ScanRange& left() const { return left_; }
  const DbReader& reader() const { return reader_; }  // reads from this pass's snapshot

 private:
  const HeldSnapshot snapshot_;
  const DbReader reader_;
  ScanRange left_;
  Status parsed_;
  bool done_ = false;
};

}  // namespace shoal::meta
