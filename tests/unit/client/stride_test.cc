#include "client/read/stride.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace shoal::client {
namespace {

constexpr uint64_t kSize = 1 << 30, kMostBytes = 4 << 20, kPage = Stride::kPage;
constexpr int kReads = 500;

struct Outcome {
  int covered = 0;  // reads that lay within the range predicted for them
  size_t fetched = 0;
};

// Plays reads of `length` bytes at `offset_of(0)`, `offset_of(1)` and so on, rounded to pages as by the kernel.
template <typename OffsetOf>
Outcome Play(uint64_t length, OffsetOf offset_of) {
  Stride stride;
  Outcome outcome;
  std::map<int64_t, Stride::Range> ranges;
  for (int read = 0; read < kReads; ++read) {
    const uint64_t offset = offset_of(read), begin = offset / kPage * kPage;
    const uint64_t end = (offset + length + kPage - 1) / kPage * kPage;
    if (!stride.Note(begin, end - begin)) ranges.clear();
    const auto expected = ranges.find(stride.steps());
    outcome.covered += expected != ranges.end() && expected->second.begin <= begin && end <= expected->second.end;
    while (const std::optional<Stride::Range> range = stride.Next(kSize, kMostBytes)) {
      EXPECT_TRUE(ranges.emplace(range->step, *range).second);
      EXPECT_LT(range->begin, kSize);
      ++outcome.fetched;
    }
  }
  return outcome;
}

TEST(StrideTest, PredictsNearlyAllReadsOfASeries) {
  const std::pair<int64_t, uint64_t> series[] = {
      {65536, 4096}, {300'000, 10'000}, {1'000'001, 8}, {-8192, 8192}, {-50'000, 100}};
  for (const auto& [distance, length] : series) {
    const Outcome outcome = Play(length, [&](int read) { return kSize / 2 + static_cast<uint64_t>(distance * read); });
    EXPECT_GT(outcome.covered, kReads * 9 / 10) << distance;
    EXPECT_LT(outcome.fetched, kReads + 2 * Stride::kMostAhead) << distance;
  }
}

TEST(StrideTest, FetchesNothingForRandomOrRepeatedReads) {
  std::mt19937_64 random(107);
  EXPECT_EQ(Play(kPage, [&](int) { return random() % kSize; }).fetched, 0u);
  EXPECT_EQ(Play(kPage, [](int) { return kSize / 2; }).fetched, 0u);
}

TEST(StrideTest, StopsAtBothEndsOfTheFile) {
  constexpr uint64_t kDistance = 1 << 20;
  EXPECT_LT(Play(kPage, [](int read) { return kSize - (kReads - read) * kDistance; }).fetched, kReads);
  EXPECT_LT(Play(kPage, [](int read) { return (kReads - 1 - read) * kDistance; }).fetched, kReads);
}

}  // namespace
}  // namespace shoal::client
