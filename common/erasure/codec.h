// Codec: Reed-Solomon arithmetic, by ISA-L (https://github.com/intel/isa-l).
#pragma once

#include <array>
#include <span>

#include "common/erasure/shape.h"

namespace shoal {

// Computes one part, data or parity, from k others. It verifies nothing: wrong inputs give wrong bytes. A plain value;
// any thread.
class Codec {
 public:
  // `shape` is a Stripe's; `from` has k different numbers of its parts.
  Codec(Shape shape, std::span<const uint32_t> from, uint32_t wanted);
  // From the data parts, in their order.
  static Codec ForParity(Shape shape, uint32_t wanted);

  // `inputs`: the same range of each part, in the order of `from`, as long as `out` and apart from it.
  void Compute(std::span<const uint8_t* const> inputs, std::span<uint8_t> out) const;

 private:
  static constexpr size_t kTableBytes = 32;  // that ec_init_tables makes of a coefficient
  static constexpr size_t kOverread = 240;   // ISA-L 2.32 loads a whole SVE vector for the last 16 bytes
  static constexpr size_t kAllTableBytes = kDataWidths.back() * kTableBytes + kOverread;
  alignas(uint64_t) std::array<uint8_t, kAllTableBytes> tables_{};  // ISA-L writes them in words
  uint32_t k_;
};

}  // namespace shoal
