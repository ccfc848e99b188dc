// Computes and verifies the content of a new erasure-coded part. The functions are pure and thread-safe.
#pragma once

#include <set>
#include <span>
#include <vector>

#include "common/erasure/part_source.h"
#include "common/erasure/stripe.h"

namespace shoal {

// Returns whether the blocks at `data` match `checksums`. A checksum of 0 means a hole, whose block must be all zeros.
bool BlocksMatch(const uint8_t* data, std::span<const uint64_t> checksums);

// Derives an erasure-coded part's checksum table from the whole chunk's `table`. A parity block's entry is 0 (a hole)
// if all its input blocks are holes, and otherwise the placeholder kUnreadable. A parity part ends with blocks that
// store `table` itself, and these get their real checksums.
std::vector<uint64_t> TableOfPart(const Stripe& stripe, uint32_t part, std::span<const uint64_t> table);

// Computes `rows` of a parity part from the same rows of all data parts (`inputs`). Clients supply checksums (`table`)
// only for data, so the parity is verified indirectly: the first input is reconstructed from it, and that and the other
// inputs are checked against `table`. Returns kChecksumMismatch if that fails. Rows in `lost` are not verified, and get
// the checksum kUnreadable.
Result<PartBlocks> MakeParity(const Stripe& stripe, PartRange rows, std::span<const uint64_t> table,
                              std::span<const Buffer> inputs, const std::set<uint32_t>& lost);

}  // namespace shoal
