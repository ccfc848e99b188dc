#include "common/erasure/codec.h"

#include <isa-l/erasure_code.h>

#include <algorithm>
#include <numeric>

#include "common/base/limits.h"
#include "common/base/result.h"

namespace shoal {
namespace {

constexpr size_t kWidest = kDataWidths.back();

}  // namespace

Codec::Codec(Shape shape, std::span<const uint32_t> from, uint32_t wanted) : k_(shape.k) {
  CHECK(k_ <= kWidest && shape.m <= kMaxParityParts && from.size() == k_);
  const size_t k = k_;
  // Row p-1 of the matrix holds the coefficients that compute part p from the data parts.
  std::array<uint8_t, kMaxParts * kWidest> matrix{};
  gf_gen_cauchy1_matrix(matrix.data(), static_cast<int>(shape.parts()), static_cast<int>(k));
  auto row_of = [&](uint32_t part) {
    CHECK(part >= 1 && part <= shape.parts());
    return &matrix[(part - 1) * k];
  };

  std::array<uint8_t, kWidest * kWidest> given{}, inverse{};
  for (size_t i = 0; i < k; ++i) std::copy_n(row_of(from[i]), k, &given[i * k]);
  const int singular = gf_invert_matrix(given.data(), inverse.data(), static_cast<int>(k));
  CHECK(!singular);  // any k different rows are independent

  std::array<uint8_t, kWidest> coefficients{};
  for (size_t i = 0; i < k; ++i) {
    for (size_t j = 0; j < k; ++j) coefficients[i] ^= gf_mul(row_of(wanted)[j], inverse[j * k + i]);
  }
  ec_init_tables(static_cast<int>(k), 1, coefficients.data(), tables_.data());
}

Codec Codec::ForParity(Shape shape, uint32_t wanted) {
  std::array<uint32_t, kWidest> data{};
  std::iota(data.begin(), data.end(), 1);
  return {shape, std::span(data).first(shape.k), wanted};
}

void Codec::Compute(std::span<const uint8_t* const> inputs, std::span<uint8_t> out) const {
  CHECK(inputs.size() == k_ && out.size() <= kChunkSize);
  uint8_t* output = out.data();
  // The casts are needed because ISA-L does not declare its inputs const.
  ec_encode_data(static_cast<int>(out.size()), static_cast<int>(k_), 1, const_cast<uint8_t*>(tables_.data()),
                 const_cast<uint8_t**>(inputs.data()), &output);
}

}  // namespace shoal
