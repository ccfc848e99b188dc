// Stripe: where the blocks of a coded chunk are in its parts.
//
// With L rows, data part p has the chunk's blocks (p-1)L to pL-1. Block r of a parity part is computed from block r of
// every data part (codec.h), where holes and blocks past the end count as zeros. After its L blocks a parity part has
// its tail: the chunk's checksum table, little-endian, padded with zeros to whole blocks.
#pragma once

#include <algorithm>
#include <span>

#include "common/base/buffer.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/erasure/shape.h"

namespace shoal {

inline constexpr uint32_t kTailEntriesPerBlock = kBlockSize / sizeof(uint64_t);

// Returns a table of block checksums without its trailing holes (zero entries). The result's size is Coding.blocks.
std::span<const uint64_t> TrimTable(std::span<const uint64_t> table);
// Returns the hash of a table of block checksums, as stored in Coding.table_digest. Trailing holes make no difference.
uint64_t TableDigest(std::span<const uint64_t> table);
// Returns the bytes that end each parity part: the chunk's table of block checksums, padded with zeros to whole blocks.
Buffer TailOf(std::span<const uint64_t> table);

// A range of blocks in one part of an erasure-coded chunk.
struct PartRange {
  uint32_t part = 0, first = 0, count = 0;

  uint32_t end() const { return first + count; }
  std::pair<PartRange, PartRange> Halves() const {
    return {{part, first, count / 2}, {part, first + count / 2, count - count / 2}};
  }
};

// The layout of an erasure-coded chunk in its parts, from a validated pb::Coding. All counts are in blocks.
class Stripe {
 public:
  // Validates `coding`. Fails with kNotSupported for a matrix or shape that this version does not know, and with
  // kInvalidArgument for an impossible block count.
  static Result<Stripe> Of(const pb::Coding& coding);
  bool operator==(const Stripe&) const = default;

  Shape shape() const { return shape_; }
  uint32_t blocks() const { return blocks_; }  // the chunk's length without trailing holes
  uint32_t rows() const { return (blocks_ + shape_.k - 1) / shape_.k; }
  uint32_t tail_blocks() const { return (blocks_ + kTailEntriesPerBlock - 1) / kTailEntriesPerBlock; }

  bool HasPart(uint32_t part) const { return part >= 1 && part <= shape_.parts(); }
  bool IsParity(uint32_t part) const { return part > shape_.k; }
  // These return the data part that holds a block of the chunk, and the block's index in that part. Requires block <
  // blocks().
  uint32_t PartOf(uint32_t block) const { return block / rows() + 1; }
  uint32_t RowOf(uint32_t block) const { return block % rows(); }
  // Data part `part` holds the chunk's blocks [BeginOf, EndOf). The last data parts may be short or empty.
  uint32_t BeginOf(uint32_t part) const { return std::min(blocks_, (part - 1) * rows()); }
  uint32_t EndOf(uint32_t part) const { return BeginOf(part + 1); }
  // Returns the length of a part in blocks. For a parity part, that includes the checksum table at its end.
  uint32_t LengthOf(uint32_t part) const {
    return IsParity(part) ? rows() + tail_blocks() : EndOf(part) - BeginOf(part);
  }
  // Returns, in order, the ranges of data parts that hold these blocks of the chunk. Blocks from blocks() on are left
  // out.
  std::vector<PartRange> RangesOf(uint32_t first, uint32_t count) const;

  // Returns whether `table` is the table of block checksums that the chunk was coded with, judging by its length and
  // digest.
  bool Matches(std::span<const uint64_t> table) const;

 private:
  explicit Stripe(const pb::Coding& coding)
      : shape_(Shape::Of(coding)), blocks_(coding.blocks()), table_digest_(coding.table_digest()) {}

  Shape shape_;
  uint32_t blocks_;
  uint64_t table_digest_;
};

}  // namespace shoal
