#include "common/erasure/row_solver.h"

#include "common/base/checksum.h"

namespace shoal {
namespace {

constexpr std::array<uint8_t, kBlockSize> kHoleBlock{};

}  // namespace

RowSolver::RowSolver(const Stripe& stripe, std::span<const uint64_t> table, PartRange wanted)
    : stripe_(stripe), table_(table), wanted_(wanted), rows_(wanted.count) {
  for (uint32_t i = 0; i < wanted.count; ++i) {
    Row& row = rows_[i];
    for (uint32_t part = 1; !stripe.IsParity(part); ++part) {
      if (WritersChecksum(part, wanted.first + i) != 0) continue;
      row.blocks[part] = kHoleBlock.data();
      row.known.set(part);
    }
    row.solved = row.known[wanted.part];
    unsolved_ += !row.solved;
  }
}

uint64_t RowSolver::WritersChecksum(uint32_t part, uint32_t row) const {
  return row < stripe_.LengthOf(part) ? table_[stripe_.BeginOf(part) + row] : 0;
}

uint8_t* RowSolver::Output(uint32_t row) {
  if (output_.empty()) output_ = Buffer::Allocate(size_t{wanted_.count} * kBlockSize);
  return output_.mutable_data() + size_t{row - wanted_.first} * kBlockSize;
}

void RowSolver::Add(PartRange range, PartBlocks blocks) {
  const uint32_t part = range.part;
  if (part == wanted_.part && range.count == wanted_.count && output_.empty()) output_ = blocks.data;
  for (uint32_t i = 0; i < range.count; ++i) {
    const uint32_t number = range.first + i;
    Row& row = rows_[number - wanted_.first];
    if (row.solved || row.known[part]) continue;
    const uint64_t sum = stripe_.IsParity(part) ? blocks.checksums[i] : WritersChecksum(part, number);
    const uint8_t* block = sum == 0 ? kHoleBlock.data() : blocks.data.data() + size_t{i} * kBlockSize;
    // A parity block whose checksum is lost may still be right. Decode checks what it yields.
    const bool unproven = stripe_.IsParity(part) && sum == kUnreadable;
    if (sum != 0 && !unproven && BlockChecksum(block, kBlockSize) != sum) {
      wrong_.set(part);
      continue;
    }
    row.blocks[part] = block;
    row.known.set(part);
    if (part != wanted_.part) continue;
    if (Output(number) != block) std::memcpy(Output(number), block, kBlockSize);
    row.solved = true;
    --unsolved_;
  }
  inputs_.push_back(std::move(blocks.data));
}

void RowSolver::Solve() {
  for (uint32_t i = 0; i < wanted_.count; ++i) {
    Row& row = rows_[i];
    if (row.solved || row.known.count() < stripe_.shape().k || row.known == row.tried) continue;
    row.solved = Decode(wanted_.first + i);
    row.tried = row.known;
    unsolved_ -= row.solved;
  }
}

// Decodes the wanted block of `row`, and returns whether it matches the writer's checksum. The data blocks are verified
// already, so only a parity block can be wrong: each choice of parity parts is tried.
bool RowSolver::Decode(uint32_t row) {
  const Row& inputs = rows_[row - wanted_.first];
  const Shape shape = stripe_.shape();
  const PartSet data = inputs.known & PartSet((uint64_t{2} << shape.k) - 1);
  for (uint64_t choice = 1; choice < (uint64_t{1} << shape.m); ++choice) {
    const PartSet from = data | PartSet(choice << (shape.k + 1));
    if (from.count() != shape.k || (from & ~inputs.known).any()) continue;
    Compute(inputs, from, wanted_.part, Output(row));
    if (BlockChecksum(Output(row), kBlockSize) != WritersChecksum(wanted_.part, row)) continue;
    FindWrongParity(inputs, from);
    return true;
  }
  return false;
}

void RowSolver::FindWrongParity(const Row& row, PartSet good) {
  for (uint32_t part = stripe_.shape().k + 1; stripe_.HasPart(part); ++part) {
    if (!row.known[part] || good[part] || wrong_[part]) continue;
    std::array<uint8_t, kBlockSize> right{};
    Compute(row, good, part, right.data());
    if (std::memcmp(right.data(), row.blocks[part], kBlockSize) != 0) wrong_.set(part);
  }
}

void RowSolver::Compute(const Row& row, PartSet from, uint32_t part, uint8_t* out) {
  std::array<uint32_t, kMaxParts> numbers{};
  std::array<const uint8_t*, kMaxParts> blocks{};
  size_t count = 0;
  for (uint32_t number = 1; stripe_.HasPart(number); ++number) {
    if (!from[number]) continue;
    numbers[count] = number;
    blocks[count++] = row.blocks[number];
  }
  const uint64_t key = from.to_ulong() * from.size() + part;
  const Codec& codec = codecs_.try_emplace(key, stripe_.shape(), std::span(numbers).first(count), part).first->second;
  codec.Compute(std::span(blocks).first(count), {out, kBlockSize});
}

Buffer RowSolver::Finish() {
  for (uint32_t row = wanted_.first; row < wanted_.end(); ++row) {
    if (!IsSolved(row) || WritersChecksum(wanted_.part, row) == 0) std::memset(Output(row), 0, kBlockSize);
  }
  inputs_.clear();
  return std::move(output_);
}

}  // namespace shoal
