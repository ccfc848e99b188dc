// Codec: Reed-Solomon arithmetic, by ISA-L (https://github.com/intel/isa-l).
#pragma once

#include <array>
#include <span>

#include "common/erasure/shape.h"

namespace shoal {

// Computes one part of an erasure-coded chunk, data or parity, from k other parts. It verifies nothing: wrong inputs
// give wrong bytes. Any thread may use it.
class Codec {
 public:
  // Prepares to compute part `wanted` from the parts `from`, which must be k different part numbers, counted from 1.
  // `shape` must be that of a valid Stripe.
  Codec(Shape shape, std::span<const uint32_t> from, uint32_t wanted);
  // Returns a codec that computes the parity part `wanted` from the data parts 1 to k, in that order.
  static Codec ForParity(Shape shape, uint32_t wanted);

  // Computes a range of the wanted part into `out`. `inputs` point to the same range of each source part, in the order
  // of the constructor's `from`; each is as long as `out` and must not overlap it.
  void Compute(std::span<const uint8_t* const> inputs, std::span<uint8_t> out) const;

 private:
  static constexpr size_t kTableBytes = 32;  // bytes that ec_init_tables makes per coefficient
  // Padding after the tables. On ARM, ISA-L 2.32 loads a whole SVE vector (up to 256 bytes) to read their last 16
  // bytes.
  static constexpr size_t kOverread = 240;
  static constexpr size_t kAllTableBytes = kDataWidths.back() * kTableBytes + kOverread;
  alignas(uint64_t) std::array<uint8_t, kAllTableBytes> tables_{};  // aligned, as ISA-L writes whole words
  uint32_t k_;
};

}  // namespace shoal
