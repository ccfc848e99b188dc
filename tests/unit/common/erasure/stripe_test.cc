// Tests the on-disk format of erasure-coded chunks, which must never change: the layout of parts, the checksum table
// and the parity.
#include "common/erasure/stripe.h"

#include <gtest/gtest.h>

#include <bit>
#include <map>
#include <random>

#include "common/erasure/codec.h"

namespace shoal {
namespace {

Result<Stripe> StripeWith(uint32_t k, uint32_t m, uint32_t blocks, uint32_t matrix = kCauchyMatrix) {
  pb::Coding coding;
  coding.set_matrix(matrix);
  coding.set_k(k);
  coding.set_m(m);
  coding.set_blocks(blocks);
  return Stripe::Of(coding);
}

TEST(Stripe, RefusesWhatItDoesNotKnow) {
  for (const auto& refused :
       {StripeWith(0, 2, 9), StripeWith(5, 2, 9), StripeWith(UINT32_MAX, 2, 9), StripeWith(4, 0, 9),
        StripeWith(4, 4, 9), StripeWith(4, 2, 9, 0), StripeWith(4, 2, 9, 2)}) {
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kNotSupported);
  }
  EXPECT_FALSE(StripeWith(4, 2, 0));
  EXPECT_FALSE(StripeWith(4, 2, 16385));
}

TEST(Stripe, LayoutIsPinned) {
  auto lengths = [](const Stripe& stripe) {
    std::vector<uint32_t> all;
    for (uint32_t part = 1; stripe.HasPart(part); ++part) all.push_back(stripe.LengthOf(part));
    return all;
  };
  EXPECT_EQ(lengths(*StripeWith(3, 2, 16384)), (std::vector<uint32_t>{5462, 5462, 5460, 5494, 5494}));
  EXPECT_EQ(lengths(*StripeWith(4, 1, 5)), (std::vector<uint32_t>{2, 2, 1, 0, 3}));
  std::vector<uint32_t> found;
  for (const PartRange& range : StripeWith(4, 1, 10)->RangesOf(5, 200))
    found.insert(found.end(), {range.part, range.first, range.count});
  EXPECT_EQ(found, (std::vector<uint32_t>{2, 2, 1, 3, 0, 3, 4, 0, 1}));
}

TEST(Stripe, TableIsPinned) {
  std::vector<uint64_t> table{0x0102, 0, 3};
  std::string tail(kBlockSize, '\0');
  tail[0] = 2;
  tail[1] = 1;
  tail[16] = 3;
  for (const size_t size : {3, 16384}) {
    table.resize(size);
    EXPECT_EQ(TableDigest(table), 0xde77f1f41e3fd8f6u);
    EXPECT_EQ(TailOf(table).view(), tail);
  }
}

// The expected values were computed independently of the ISA-L library: parity part p is the sum, over the data parts
// d, of part d times 1 / ((p-1) xor (d-1)) in GF(256) modulo 0x11d.
TEST(Codec, ParityIsPinned) {
  const std::map<uint32_t, std::array<uint64_t, kMaxParityParts>> pinned{
      {2, {0x5b44e3fc10a29d69, 0x9fd12ba5a187a3ed, 0xa58b9d7342e17e19}},
      {3, {0x45774689dc58d7d2, 0x75baf58ad9be689d, 0x3106e4533abc422e}},
      {4, {0xdcfa6ec247632781, 0x25ad3e076aca6ac3, 0xb490c9af1a5b3a02}},
      {6, {0xa9db44ad860b5492, 0x942df4733be8270a, 0x63a8b69bad2b452b}},
      {8, {0x657d3a4975f818fb, 0x4793bf4b759585ff, 0x538de9bc9bc84d64}},
  };
  constexpr size_t kWords = kBlockSize / sizeof(uint64_t);
  for (const uint32_t k : kDataWidths) {
    std::vector<std::vector<uint64_t>> data;
    std::vector<const uint8_t*> inputs;
    for (uint32_t part = 1; part <= k; ++part)
      inputs.push_back(reinterpret_cast<uint8_t*>(data.emplace_back(kWords, part * 0x9e3779b97f4a7c15).data()));
    for (uint32_t m = 1; m <= kMaxParityParts; ++m) {
      for (uint32_t i = 0; i < m; ++i) {
        std::vector<uint64_t> parity(kWords);
        Codec::ForParity({k, m}, k + 1 + i).Compute(inputs, {reinterpret_cast<uint8_t*>(parity.data()), kBlockSize});
        EXPECT_EQ(parity, std::vector(kWords, pinned.at(k)[i])) << k << "+" << m;
      }
    }
  }
}

TEST(Codec, MakesEveryPartFromEverySet) {
  std::mt19937 random(1);
  for (const uint32_t k : kDataWidths) {
    const Shape shape{k, kMaxParityParts};
    std::vector parts(shape.parts() + 1, std::vector<uint8_t>(211));
    auto compute = [&](uint32_t set, uint32_t wanted) {
      std::vector<uint32_t> from;
      std::vector<const uint8_t*> inputs;
      for (uint32_t part = shape.parts(); part > 0; --part) {
        if ((set >> (part - 1) & 1) == 0) continue;
        from.push_back(part);
        inputs.push_back(parts[part].data());
      }
      std::vector<uint8_t> out(parts[0].size());
      Codec(shape, from, wanted).Compute(inputs, out);
      return out;
    };
    for (uint32_t part = 1; part <= k; ++part) std::ranges::generate(parts[part], std::ref(random));
    for (uint32_t part = k + 1; part <= shape.parts(); ++part) parts[part] = compute((1u << k) - 1, part);
    for (uint32_t set = 0; set < 1u << shape.parts(); ++set) {
      if (std::popcount(set) != static_cast<int>(k)) continue;
      for (uint32_t part = 1; part <= shape.parts(); ++part)
        ASSERT_EQ(compute(set, part), parts[part]) << k << " " << set;
    }
  }
}

}  // namespace
}  // namespace shoal
