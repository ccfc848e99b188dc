// RowSolver: makes blocks of one data part from whatever has come of all parts.
#pragma once

#include <bitset>
#include <unordered_map>

#include "common/erasure/codec.h"
#include "common/erasure/part_source.h"
#include "common/erasure/stripe.h"

namespace shoal {

using PartSet = std::bitset<kMaxParts + 1>;  // by number

// A row is solved only by a block that matches the writer's checksum. Owner: one read of a StripeReader; one thread at
// a time. No errors.
class RowSolver {
 public:
  // `table`: the writer's, which outlives this. `wanted` lies within its part.
  RowSolver(const Stripe& stripe, std::span<const uint64_t> table, PartRange wanted);

  // Takes the good ones among these blocks. `range` lies within the wanted rows.
  void Add(PartRange range, PartBlocks blocks);
  // Decodes the rows that have got something new.
  void Solve();

  bool IsSolved(uint32_t row) const { return rows_[row - wanted_.first].solved; }
  bool done() const { return unsolved_ == 0; }
  // The parts whose block is here, or is known to be a hole.
  PartSet Known(uint32_t row) const { return rows_[row - wanted_.first].known; }
  // Those that were found to have wrong blocks.
  PartSet wrong() const { return wrong_; }
  // The wanted blocks, with zeros for unsolved ones. The last call.
  Buffer Finish();

 private:
  struct Row {
    std::array<const uint8_t*, kMaxParts + 1> blocks{};  // by part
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
  std::vector<Buffer> inputs_;  // into which the rows point
  Buffer output_;
  PartSet wrong_;
  std::unordered_map<uint64_t, Codec> codecs_;  // by inputs and output
};

}  // namespace shoal
