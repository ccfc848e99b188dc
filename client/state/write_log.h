// WriteLog: the records of writes to one chunk in the mount's crash journal.
#pragma once

#include <vector>

#include "client/journal/journal.h"
#include "common/base/ids.h"

namespace shoal::client {

// Holds the journal records of writes to one chunk. After a crash, the process that takes over the mount repeats all
// remaining records in order, applied or not. That gives the right bytes only if no record is freed before an older one
// of the same chunk. Owner: first a ChunkWriter, then the last WriteOp that carries any of the bytes. HeldPages has one
// too, for a whole file. Used on the engine's event loop.
class WriteLog {
 public:
  // Records in `journal` a write of `bytes` at file offset `offset`.
  void Add(Journal& journal, InodeId inode, uint64_t offset, const Buffer& bytes);
  void Adopt(JournalEntry entry, Buffer shared);
  // Moves all records to the end of `older`, and leaves this log empty.
  void MoveTo(WriteLog& older);
  void Clear();
  // Returns whether the log is much larger than a fresh one for `bytes` bytes in `pieces` ranges would be, so that
  // rewriting it pays off.
  bool Exceeds(size_t bytes, size_t pieces) const { return cost_ > 2 * (bytes + pieces * kRecordCost) + kMaxIo; }

 private:
  static constexpr size_t kRecordCost = 128;
  struct Write {
    Buffer shared;  // keeps alive the bytes that `entry` refers to, if they are not inline
    JournalEntry entry;
  };
  std::vector<Write> writes_;
  size_t cost_ = 0;
};

}  // namespace shoal::client
