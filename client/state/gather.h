// Gather: the bytes of one chunk that were written and not yet sent.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

#include "common/base/buffer.h"
#include "common/base/limits.h"

namespace shoal::client {

// One write request in the making: pieces ascending, not overlapping; neighbours may touch. A plain value.
struct WriteBatch {
  struct Piece {
    uint32_t offset = 0;  // in the chunk
    Buffer bytes;
  };
  std::vector<Piece> pieces;
  size_t bytes = 0;
  bool empty() const { return pieces.empty(); }
};

// Counts the blocks that ranges touch, which come in ascending order. A plain value.
struct BlockCount {
  uint32_t count = 0;
  uint32_t next = 0;  // behind the last one counted
  void Add(uint32_t begin, uint32_t end) {
    const uint32_t first = std::max(begin / kBlockSize, next), behind = (end + kBlockSize - 1) / kBlockSize;
    if (behind <= first) return;
    count += behind - first;
    next = behind;
  }
};

// A map from offsets to bytes where the last writer wins. Owner: the inode's state in the engine; lives on its loop.
// No errors. Small data is copied into blocks that grow with a sequential writer; data of kShareBytes and more is
// kept as a reference to the writer's block, which must not change any more.
class Gather {
 public:
  static constexpr size_t kShareBytes = 64 << 10;
  static constexpr size_t kMaxBatch = 1 << 20;  // bytes of one batch
  static constexpr size_t kMaxSegments = 256;   // runs of bytes in one batch

  void Insert(uint32_t offset, const Buffer& data);
  void Cut(uint32_t begin, uint32_t end);  // discards the bytes in that range
  size_t bytes() const { return bytes_; }
  bool empty() const { return pieces_.empty(); }
  uint32_t blocks() const;  // that have some of the bytes
  uint32_t end() const;     // behind the last byte; 0 when empty
  bool Overlaps(uint32_t begin, uint32_t end) const;
  // Copies [begin, end) to `to` when every byte of it is here; false otherwise.
  bool ReadIfCovered(uint32_t begin, uint32_t end, uint8_t* to) const;
  // Takes the next batch out. A run that goes on behind the batch is cut at a multiple of 4096.
  WriteBatch Take();
  // All that is here. The bytes may change with the next Insert.
  std::vector<WriteBatch::Piece> Peek() const;
  size_t pieces() const { return pieces_.size(); }

 private:
  struct Piece {
    Buffer block;
    uint32_t start = 0;  // of the piece in the block
    uint32_t length = 0;
    bool own = false;       // the block was made here: its bytes may be overwritten
    bool growable = false;  // ... and the room behind the piece is free
  };
  using Pieces = std::map<uint32_t, Piece>;

  bool OverwriteOrAppend(uint32_t offset, const Buffer& data);

  Pieces pieces_;  // by offset in the chunk; not overlapping
  size_t bytes_ = 0;
};

}  // namespace shoal::client
