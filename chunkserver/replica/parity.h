// What a new part holds, and the proof that its parity is right. Pure functions; any thread.
#pragma once

#include <set>
#include <span>
#include <vector>

#include "common/erasure/part_source.h"
#include "common/erasure/stripe.h"

namespace shoal {

// Whether the blocks at `data` have these checksums. A hole must be zeros.
bool BlocksMatch(const uint8_t* data, std::span<const uint64_t> checksums);

// The checksum table of a part, as far as it follows from the chunk's. A row of parity is a hole where all its inputs
// are, and else kUnreadable until it is computed.
std::vector<uint64_t> TableOfPart(const Stripe& stripe, uint32_t part, std::span<const uint64_t> table);

// Some rows of a parity part, from those rows of all data parts. No parity has a checksum of the writer's, so it is
// proven in two steps: each input matches `table`, and each block decodes the first input again. Else
// kChecksumMismatch. The `lost` rows are not proven, and get kUnreadable.
Result<PartBlocks> MakeParity(const Stripe& stripe, PartRange rows, std::span<const uint64_t> table,
                              std::span<const Buffer> inputs, const std::set<uint32_t>& lost);

}  // namespace shoal
