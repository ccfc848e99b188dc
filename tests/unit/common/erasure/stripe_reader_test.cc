#include "common/erasure/stripe_reader.h"

#include <gtest/gtest.h>

#include <bit>

#include "tests/unit/common/erasure/memory_parts.h"

namespace shoal {
namespace {

class StripeReading : public testing::Test {
 protected:
  using Standing = PartSource::Standing;
  StripeReading() { loop_.Start(); }

  void Make(Shape shape, uint32_t blocks, uint32_t holes_percent = 0) {
    source_ = std::make_shared<MemoryParts>(loop_, shape, blocks, holes_percent, random_());
  }
  MemoryParts::Part& part(uint32_t number) { return source_->parts.at(number); }
  uint32_t Below(size_t limit) { return static_cast<uint32_t>(random_() % limit); }

  // Reads blocks with a new StripeReader. Destroys the reader before it lets the blocked requests finish, to check that
  // requests may outlive their reader.
  Task<Result<StripeBlocks>> ReadOnLoop(uint32_t first, uint32_t count) {
    TaskGroup tasks(loop_);
    auto reader = std::make_unique<StripeReader>(loop_, tasks, source_->stripe, source_, options_);
    Result<StripeBlocks> read = co_await reader->Read(first, count);
    reader.reset();
    source_->released.WakeAll();
    co_await tasks.Join();
    co_return read;
  }

  // Reads `count` blocks from `first`, and returns the error code. If the read succeeds, checks that it returned the
  // original bytes and checksums, with zeros for blocks reported as lost.
  ErrorCode Read(uint32_t first, uint32_t count) {
    Result<StripeBlocks> read = RunOn(loop_, ReadOnLoop(first, count));
    if (!read) return read.error().code;
    std::string wanted = source_->chunk.bytes.substr(size_t{first} * kBlockSize, size_t{count} * kBlockSize);
    for (const size_t lost : read->lost) std::memset(&wanted[(lost - first) * kBlockSize], 0, kBlockSize);
    EXPECT_TRUE(options_.accept_lost || read->lost.empty());
    EXPECT_TRUE(read->data.view() == wanted);
    EXPECT_TRUE(std::ranges::equal(read->checksums, std::span(source_->chunk.sums).subspan(first, count)));
    last_ = std::move(*read);
    return ErrorCode::kOk;
  }

  void Spoil(uint32_t number) {
    MemoryParts::Part& victim = part(number);
    const Stripe& stripe = source_->stripe;
    switch (Below(9)) {
      case 0: victim.bytes = part(1 + Below(stripe.shape().parts())).bytes; break;
      case 1:
        victim.bytes = MemoryParts(loop_, stripe.shape(), stripe.blocks(), 0, random_()).parts[number].bytes;
        break;
      case 2: victim.bytes.assign(victim.bytes.size(), '\0'); break;
      case 3: victim.bytes = victim.bytes.substr(kBlockSize) + victim.bytes.substr(0, kBlockSize); break;
      case 4: victim.error = Below(2) ? ErrorCode::kUnavailable : ErrorCode::kIo; break;
      case 5: victim.cuts_answers = true; break;
      default: victim.Flip(Below(victim.sums.size()));
    }
    if (Below(3) > 0) victim.Bless();
  }

  EventLoop loop_{"stripes"};
  std::mt19937_64 random_{std::getenv("SHOAL_SEED") ? std::stoull(std::getenv("SHOAL_SEED")) : 1};
  std::shared_ptr<MemoryParts> source_;
  StripeReadOptions options_{.timeout = 1h};
  StripeBlocks last_;
};

TEST_F(StripeReading, EveryShapeFromEverySetOfParts) {
  for (const uint32_t k : kDataWidths) {
    for (uint32_t m = 1; m <= kMaxParityParts; ++m) {
      for (const auto& [blocks, holes] : {std::pair(1u, 0u), {k + 1, 0}, {2 * k, 0}, {5 * k - 1, 40}}) {
        Make({k, m}, blocks, holes);
        for (uint32_t gone = 0; gone < 1u << (k + m); ++gone) {
          if (std::popcount(gone) != static_cast<int>(m)) continue;
          for (uint32_t i = 0; i < k + m; ++i) part(i + 1).standing = gone >> i & 1 ? Standing::kGone : Standing::kGood;
          ASSERT_EQ(Read(0, blocks + 2), ErrorCode::kOk) << k << "+" << m << ", " << blocks << " blocks, " << gone;
        }
      }
    }
  }
}

TEST_F(StripeReading, SwappedStaleZeroedAndFlippedPartsGiveNoWrongBytes) {
  for (int round = 0; round < (std::getenv("SHOAL_LONG") ? 30'000 : 1000) && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    const Shape shape{kDataWidths[Below(kDataWidths.size())], 1 + Below(kMaxParityParts)};
    const uint32_t blocks = 1 + Below(round % 100 == 0 ? 1500 : 40);
    Make(shape, blocks, Below(3) * 30);
    source_->verifies = Below(2);
    std::set<uint32_t> spoiled;
    const uint32_t faults = Below(3) > 0 ? shape.m : Below(shape.parts() + 1);
    while (spoiled.size() < faults) spoiled.insert(1 + Below(shape.parts()));
    for (const uint32_t number : spoiled) Spoil(number);
    part(1 + Below(shape.parts())).standing = Standing::kLastResort;
    options_.rotation = Below(UINT32_MAX);
    options_.accept_lost = faults > shape.m && Below(2);
    const ErrorCode code = Read(Below(2) * Below(blocks), std::min(blocks, 256u));
    if (faults > shape.m) continue;
    EXPECT_EQ(code, ErrorCode::kOk);
    EXPECT_TRUE(std::ranges::includes(spoiled, source_->blamed));
  }
}

TEST_F(StripeReading, TakesOneRoundTripAndNoSpareRequest) {
  Make({4, 2}, 40);
  options_.slot = std::make_shared<StripeTableSlot>(loop_);
  part(1).standing = Standing::kLastResort;
  ASSERT_EQ(Read(0, 10), ErrorCode::kOk);
  EXPECT_EQ(source_->first_round, 5u);  // four parts to decode from, and the table of checksums
  EXPECT_EQ(std::exchange(source_->requests, 0), 5u);
  ASSERT_EQ(Read(0, 10), ErrorCode::kOk);
  EXPECT_EQ(std::exchange(source_->requests, 0), 4u);
  ASSERT_EQ(Read(10, 10), ErrorCode::kOk);
  EXPECT_EQ(source_->requests, 1u);
  EXPECT_EQ(last_.data.data(), source_->last_sent);
}

TEST_F(StripeReading, NamesParityThatMatchesOnlyItsOwnChecksums) {
  Make({4, 2}, 40);
  part(1).standing = Standing::kGone;
  part(5).Flip(3);
  part(5).Bless();
  EXPECT_EQ(Read(0, 10), ErrorCode::kOk);
  EXPECT_EQ(source_->blamed, std::set<uint32_t>{5});
}

TEST_F(StripeReading, DoesNotWaitForAnyTwoSilentParts) {
  options_.timeout = 1ms;
  for (uint32_t a = 1; a <= 6; ++a) {
    for (uint32_t b = 1; b < a; ++b) {
      Make({4, 2}, 20);
      part(a).silent = part(b).silent = true;
      EXPECT_EQ(Read(0, 20), ErrorCode::kOk);
    }
  }
}

TEST_F(StripeReading, DamageInEveryPartIsNarrowedToBlocks) {
  for (const bool verifies : {false, true}) {
    Make({4, 2}, 1000);
    source_->verifies = verifies;
    part(1).error = ErrorCode::kNoReplica;
    for (uint32_t number = 2; number <= 6; ++number) part(number).Flip(30 * number);
    // Both parity parts end with the two blocks of the checksum table. Damage a different one in each, so that the
    // reader must combine them.
    part(5).Flip(250);
    part(6).Flip(251);
    EXPECT_EQ(Read(0, 250), ErrorCode::kOk);
    EXPECT_LT(source_->requests, 100u);
    EXPECT_EQ(Read(250, 250), ErrorCode::kOk);
  }
}

TEST_F(StripeReading, BlocksAreLostOnlyWhenAllHaveAnswered) {
  Make({4, 2}, 40);
  source_->verifies = true;
  for (const uint32_t number : {2, 3, 6}) part(number).Flip(4);
  EXPECT_EQ(Read(0, 40), ErrorCode::kCorrupt);
  EXPECT_EQ(Read(15, 9), ErrorCode::kOk);
  options_.accept_lost = true;
  EXPECT_EQ(Read(0, 40), ErrorCode::kOk);
  EXPECT_EQ(last_.lost, (std::vector<uint32_t>{14, 24}));
  part(6).error = ErrorCode::kTimeout;
  EXPECT_EQ(Read(0, 40), ErrorCode::kTimeout);
  for (const uint32_t number : {2, 3, 6}) part(number).error = ErrorCode::kNoReplica;
  EXPECT_EQ(Read(0, 40), ErrorCode::kCorrupt);
}

TEST_F(StripeReading, AsksAgainForATableThatWasUnavailable) {
  Make({2, 1}, 10);
  options_.slot = std::make_shared<StripeTableSlot>(loop_);
  part(1).standing = Standing::kGone;
  part(3).error = ErrorCode::kUnavailable;
  EXPECT_EQ(Read(0, 10), ErrorCode::kUnavailable);
  part(3).error = ErrorCode::kOk;
  EXPECT_EQ(Read(0, 10), ErrorCode::kOk);
}

TEST_F(StripeReading, RefusesAWholeStripeOfOtherData) {
  Make({4, 2}, 40);
  source_->parts = MemoryParts(loop_, {4, 2}, 40, 0, random_()).parts;
  EXPECT_EQ(Read(0, 10), ErrorCode::kCorrupt);
}

}  // namespace
}  // namespace shoal
