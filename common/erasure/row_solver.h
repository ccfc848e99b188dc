// RowSolver: reconstructs blocks of one data part from the blocks received from any of the chunk's parts.
#pragma once

#include <bitset>
#include <unordered_map>

#include "common/erasure/codec.h"
#include "common/erasure/part_source.h"
#include "common/erasure/stripe.h"

namespace shoal {

using PartSet = std::bitset<kMaxParts + 1>;  // indexed by part number, from 1

// Reconstructs a range of one data part, row by row; row r is block r of every part. A row counts as solved only when
// its wanted block matches the checksum that the chunk's writer computed. Used by one read of a StripeReader, on one
// thread at a time.
class RowSolver {
 public:
  // `table` holds the writer's checksum of each block of the chunk, and must outlive this object. `wanted` must lie
  // within its part.
  RowSolver(const Stripe& stripe, std::span<const uint64_t> table, PartRange wanted);

  // Adds the blocks received from one part. A block that fails its checksum is skipped, and the part is added to
  // wrong(). `range` must lie within the range of blocks given to the constructor.
  void Add(PartRange range, PartBlocks blocks);
  // Tries to decode each unsolved row (the blocks at one index in all parts) that has at least k blocks and has gained
  // one since the last try.
  void Solve();

  bool IsSolved(uint32_t row) const { return rows_[row - wanted_.first].solved; }
  bool done() const { return unsolved_ == 0; }
  // Returns the parts whose block at index `row` has been received or is known to be a hole.
  PartSet Known(uint32_t row) const { return rows_[row - wanted_.first].known; }
  // Returns the parts that were found to have wrong blocks.
  PartSet wrong() const { return wrong_; }
  // Returns the wanted blocks, with zeros for unsolved ones. Afterwards, call only the const functions.
  Buffer Finish();

 private:
  struct Row {
    std::array<const uint8_t*, kMaxParts + 1> blocks{};  // this row's block of each part, indexed by part number
    PartSet known, tried;
    bool solved = false;
  };
  uint64_t WritersChecksum(uint32_t part, uint32_t row) const;
  uint8_t* Output(uint32_t row);
  bool Decode(uint32_t row);
  void FindWrongParity(const Row& row, PartSet good);
  void Compute(const Row& row, PartSet from, uint32_t part, uint8_t* out);

  const Stripe stripe_;
  const std::span<const uint64_t> table_;
  const PartRange wanted_;
  std::vector<Row> rows_;
  size_t unsolved_ = 0;
  std::vector<Buffer> inputs_;  // keeps alive the buffers that Row::blocks point into
  Buffer output_;
  PartSet wrong_;
  std::unordered_map<uint64_t, Codec> codecs_;  // cached by the set of input parts and the output part
};

}  // namespace shoal
