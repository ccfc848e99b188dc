// Helpers to find where data ends in zeros. Clients and chunkservers use them to tell the metaserver whether a power
// cut has taken the end of a file (docs/internals/power-cuts.md).
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>

#include "common/base/checksum.h"
#include "common/base/limits.h"

namespace shoal {

// Returns the offset behind the last byte that is not zero, or 0 if there is none.
inline size_t NonzeroEnd(std::span<const uint8_t> bytes) {
  return static_cast<size_t>(std::find_if(bytes.rbegin(), bytes.rend(), [](uint8_t b) { return b != 0; }).base() -
                             bytes.begin());
}

// Returns whether a whole block with this entry in a checksum table is all zeros.
inline bool IsZeroBlock(uint64_t checksum) {
  static const uint64_t of_zeros = BlockChecksum(std::array<uint8_t, kBlockSize>{}.data(), kBlockSize);
  return checksum == 0 || checksum == of_zeros;
}

}  // namespace shoal
