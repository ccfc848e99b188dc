#include "common/erasure/stripe.h"

#include <fmt/format.h>

#include <bit>

#include "common/base/checksum.h"

namespace shoal {

static_assert(std::endian::native == std::endian::little, "tables are stored as they are in memory");

std::span<const uint64_t> TrimTable(std::span<const uint64_t> table) {
  size_t size = table.size();
  while (size > 0 && table[size - 1] == 0) --size;
  return table.first(size);
}

uint64_t TableDigest(std::span<const uint64_t> table) {
  table = TrimTable(table);
  return Checksum(table.data(), table.size_bytes());
}

Buffer TailOf(std::span<const uint64_t> table) {
  table = TrimTable(table);
  if (table.empty()) return {};
  Buffer tail = Buffer::Zeros((table.size_bytes() + kBlockSize - 1) / kBlockSize * kBlockSize);
  std::memcpy(tail.mutable_data(), table.data(), table.size_bytes());
  return tail;
}

Result<Stripe> Stripe::Of(const pb::Coding& coding) {
  const Shape shape = Shape::Of(coding);
  if (coding.matrix() != kCauchyMatrix || std::ranges::count(kDataWidths, shape.k) == 0 || shape.m == 0 ||
      shape.m > kMaxParityParts) {
    return Fail(ErrorCode::kNotSupported,
                fmt::format("this version of Shoal does not know the code {} with matrix {}: upgrade it",
                            shape.ToString(), coding.matrix()));
  }
  if (coding.blocks() == 0 || coding.blocks() > kChunkSize / kBlockSize)
    return Fail(ErrorCode::kInvalidArgument, fmt::format("a coded chunk can't have {} blocks", coding.blocks()));
  return Stripe(coding);
}

std::vector<PartRange> Stripe::RangesOf(uint32_t first, uint32_t count) const {
  std::vector<PartRange> ranges;
  const uint32_t end = std::min(first + count, blocks_);
  for (uint32_t at = first; at < end; at += ranges.back().count)
    ranges.push_back({PartOf(at), RowOf(at), std::min(end, EndOf(PartOf(at))) - at});
  return ranges;
}

bool Stripe::Matches(std::span<const uint64_t> table) const {
  return TrimTable(table).size() == blocks_ && TableDigest(table) == table_digest_;
}

}  // namespace shoal
