// Shape: into how many parts a chunk is coded.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "common/proto/coding.pb.h"

namespace shoal {

inline constexpr uint32_t kCauchyMatrix = 1;
inline constexpr std::array<uint32_t, 5> kDataWidths{2, 3, 4, 6, 8};
inline constexpr uint32_t kMaxParityParts = 3;
inline constexpr uint32_t kMaxParts = kDataWidths.back() + kMaxParityParts;
// The smallest chunk worth erasure-coding. Each part is a file, so below this size coding saves too little.
inline constexpr uint64_t kMinCodedBytes = 1 << 20;

// The k data parts and m parity parts of an erasure-coded chunk. It converts to false (k is 0) for a replicated chunk.
struct Shape {
  uint32_t k = 0, m = 0;

  static Shape Of(const pb::Coding& coding) { return {coding.k(), coding.m()}; }
  explicit operator bool() const { return k != 0; }
  bool operator==(const Shape&) const = default;
  uint32_t parts() const { return k + m; }
  std::string ToString() const { return std::to_string(k) + "+" + std::to_string(m); }
};

}  // namespace shoal
