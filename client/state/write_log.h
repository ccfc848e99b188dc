// WriteLog: the journal's records of writes to one chunk.
#pragma once

#include <vector>

#include "client/journal/journal.h"
#include "common/base/ids.h"

namespace shoal::client {

// A successor repeats all that are left, in order, whether they were applied or not. That gives the same bytes as long
// as no record ends before an older one of its chunk. Owner: a ChunkWriter, then the last WriteOp that has bytes of
// them; on the engine's loop. No errors.
class WriteLog {
 public:
  // `offset`: in the file.
  void Add(Journal& journal, InodeId inode, uint64_t offset, const Buffer& bytes);
  void Adopt(JournalEntry entry, Buffer shared);
  // Moves all to the end of an older log.
  void MoveTo(WriteLog& older);
  void Clear();
  // Whether it has so much more than these bytes in so many pieces that they had better be recorded anew.
  bool Exceeds(size_t bytes, size_t pieces) const { return cost_ > 2 * (bytes + pieces * kRecordCost) + kMaxIo; }

 private:
  static constexpr size_t kRecordCost = 128;
  struct Write {
    Buffer shared;  // outlives the record that names it
    JournalEntry entry;
  };
  std::vector<Write> writes_;
  size_t cost_ = 0;
};

}  // namespace shoal::client
