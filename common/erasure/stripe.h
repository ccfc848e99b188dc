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

// A checksum table without its trailing holes. Its size is Coding.blocks.
std::span<const uint64_t> TrimTable(std::span<const uint64_t> table);
// Coding.table_digest. Trailing holes make no difference.
uint64_t TableDigest(std::span<const uint64_t> table);
// The tail of each parity part of a chunk with this table.
Buffer TailOf(std::span<const uint64_t> table);

// Blocks of one part. A plain value.
struct PartRange {
  uint32_t part = 0, first = 0, count = 0;

  uint32_t end() const { return first + count; }
  std::pair<PartRange, PartRange> Halves() const {
    return {{part, first, count / 2}, {part, first + count / 2, count - count / 2}};
  }
};

// A valid Coding. All counts are in blocks. A plain value.
class Stripe {
 public:
  // Errors: kNotSupported for a matrix or shape that this version does not know, kInvalidArgument for the length.
  static Result<Stripe> Of(const pb::Coding& coding);
  bool operator==(const Stripe&) const = default;

  Shape shape() const { return shape_; }
  uint32_t blocks() const { return blocks_; }  // only holes follow
  uint32_t rows() const { return (blocks_ + shape_.k - 1) / shape_.k; }
  uint32_t tail_blocks() const { return (blocks_ + kTailEntriesPerBlock - 1) / kTailEntriesPerBlock; }

  bool HasPart(uint32_t part) const { return part >= 1 && part <= shape_.parts(); }
  bool IsParity(uint32_t part) const { return part > shape_.k; }
  // Of a block below blocks().
  uint32_t PartOf(uint32_t block) const { return block / rows() + 1; }
  uint32_t RowOf(uint32_t block) const { return block % rows(); }
  // A data part has the chunk's blocks [BeginOf, EndOf). The last parts may be short or empty.
  uint32_t BeginOf(uint32_t part) const { return std::min(blocks_, (part - 1) * rows()); }
  uint32_t EndOf(uint32_t part) const { return BeginOf(part + 1); }
  // Of any part, with its tail.
  uint32_t LengthOf(uint32_t part) const {
    return IsParity(part) ? rows() + tail_blocks() : EndOf(part) - BeginOf(part);
  }
  // Where these blocks of the chunk are, in their order, up to blocks().
  std::vector<PartRange> RangesOf(uint32_t first, uint32_t count) const;

  // Whether this is the writer's checksum table.
  bool Matches(std::span<const uint64_t> table) const;

 private:
  explicit Stripe(const pb::Coding& coding)
      : shape_(Shape::Of(coding)), blocks_(coding.blocks()), table_digest_(coding.table_digest()) {}

  Shape shape_;
  uint32_t blocks_;
  uint64_t table_digest_;
};

}  // namespace shoal
