#include "chunkserver/replica/parity.h"

#include <fmt/format.h>

#include <numeric>

#include "chunkserver/replica/layout.h"
#include "common/base/checksum.h"
#include "common/erasure/codec.h"

namespace shoal {
namespace {

bool HasChecksum(const uint8_t* block, uint64_t checksum) {
  static constexpr Page kHole{};
  return checksum ? BlockChecksum(block, kBlockSize) == checksum : std::memcmp(block, kHole.data(), kBlockSize) == 0;
}

uint64_t EntryOfRow(const Stripe& stripe, std::span<const uint64_t> table, uint32_t part, uint32_t row) {
  return row < stripe.LengthOf(part) ? table[stripe.BeginOf(part) + row] : 0;
}

}  // namespace

bool BlocksMatch(const uint8_t* data, std::span<const uint64_t> checksums) {
  for (size_t i = 0; i < checksums.size(); ++i) {
    if (!HasChecksum(data + i * kBlockSize, checksums[i])) return false;
  }
  return true;
}

std::vector<uint64_t> TableOfPart(const Stripe& stripe, uint32_t part, std::span<const uint64_t> table) {
  if (!stripe.IsParity(part)) return {table.begin() + stripe.BeginOf(part), table.begin() + stripe.EndOf(part)};
  std::vector<uint64_t> own(stripe.rows());
  for (uint32_t block = 0; block < stripe.blocks(); ++block) {
    if (table[block] != 0) own[stripe.RowOf(block)] = kUnreadable;
  }
  const Buffer tail = TailOf(table);
  for (size_t at = 0; at < tail.size(); at += kBlockSize) own.push_back(BlockChecksum(tail.data() + at, kBlockSize));
  return own;
}

// Encodes and verifies one row at a time, so that verification finds its inputs in the processor's cache.
Result<PartBlocks> MakeParity(const Stripe& stripe, PartRange rows, std::span<const uint64_t> table,
                              std::span<const Buffer> inputs, const std::set<uint32_t>& lost) {
  const uint32_t k = stripe.shape().k;
  PartBlocks parity{Buffer::Allocate(size_t{rows.count} * kBlockSize), std::vector<uint64_t>(rows.count, kUnreadable)};
  CHECK(inputs.size() == k);
  for (const Buffer& input : inputs) CHECK(input.size() == parity.data.size());
  std::vector<uint32_t> others(k);
  std::iota(others.begin(), others.end(), 1);
  others[0] = rows.part;
  const Codec encode = Codec::ForParity(stripe.shape(), rows.part), decode(stripe.shape(), others, 1);

  std::vector<const uint8_t*> from(k);
  Page decoded;
  for (uint32_t row = rows.first; row < rows.end(); ++row) {
    const size_t at = size_t{row - rows.first} * kBlockSize;
    uint8_t* out = parity.data.mutable_data() + at;
    for (uint32_t i = 0; i < k; ++i) from[i] = inputs[i].data() + at;
    encode.Compute(from, {out, kBlockSize});
    if (lost.contains(row)) continue;
    parity.checksums[row - rows.first] = BlockChecksum(out, kBlockSize);
    from[0] = out;
    decode.Compute(from, decoded);
    from[0] = decoded.data();
    for (uint32_t i = 0; i < k; ++i) {
      if (HasChecksum(from[i], EntryOfRow(stripe, table, i + 1, row))) continue;
      return Fail(ErrorCode::kChecksumMismatch,
                  fmt::format("block {} of the new parity does not agree with the writer's checksums", row));
    }
  }
  return parity;
}

}  // namespace shoal
