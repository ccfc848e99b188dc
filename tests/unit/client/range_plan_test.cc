#include "client/state/range_plan.h"

#include <gtest/gtest.h>

#include <functional>
#include <random>
#include <vector>

namespace shoal::client {
namespace {

constexpr uint64_t kRecord = 47008, kMiB = 1 << 20;

// A client that gets all the ranges that it asks for.
struct Asker {
  void Write(uint64_t offset, uint64_t length) {
    bool covered = !granted.empty() && granted.back().Covers(offset, length);
    if (const std::optional<ByteRanges> ranges = covered ? std::nullopt : plan.Ask(offset, length)) {
      ASSERT_TRUE(ranges->IsValid() && ranges->Covers(offset, length));
      granted.push_back(*ranges);
      covered = true;
    }
    plan.Wrote(offset, length, covered);
  }
  RangePlan plan;
  std::vector<ByteRanges> granted;
};

TEST(RangePlanTest, StridedRecordsNeedFewRequestsAndTakeNoOtherBytes) {
  for (const bool in_pieces : {false, true}) {
    Asker asker;
    for (uint64_t i = 0; i < 2000; ++i) {
      const uint64_t offset = (4 * i + 1) * kRecord, first = in_pieces ? 4096 - offset % 4096 : kRecord;
      asker.Write(offset, first);
      if (in_pieces) asker.Write(offset + first, kRecord - first);
    }
    EXPECT_LE(asker.granted.size(), 14U);
    for (const ByteRanges& ranges : asker.granted) {
      EXPECT_TRUE((ByteRanges{kRecord, kRecord, 4 * kRecord, 5000}).Covers(ranges.offset, ranges.length));
      EXPECT_TRUE(ranges.count == 1 || ranges.stride == 4 * kRecord);
    }
  }
}

TEST(RangePlanTest, ALongRecordGoesOnAsFarAsTheOneBefore) {
  Asker asker;
  for (uint64_t i = 0; i < 100; ++i) asker.Write(i * kMiB, kMiB);
  EXPECT_LE(asker.granted.size(), 10U);
  for (uint64_t i = 400; i < 500; ++i) asker.Write(i * kMiB, kMiB);
  EXPECT_EQ(asker.granted.back().end(), 500 * kMiB);
}

TEST(RangePlanTest, RandomWritesMostlyTakeTheWholeFile) {
  Asker asker;
  std::mt19937 random(1);
  for (uint32_t i = 0; i < 10 * (RangePlan::kTries + RangePlan::kRests); ++i) asker.Write(random() * 4096, 4096);
  EXPECT_EQ(asker.granted.size(), 10 * RangePlan::kTries);
}

TEST(RangePlanTest, AWriteAfterAReadTakesTheWholeFile) {
  RangePlan plan;
  plan.Read();
  EXPECT_FALSE(plan.Ask(0, 1));
  plan.Wrote(0, 1, false);
  EXPECT_TRUE(plan.Ask(1, 1));
  EXPECT_FALSE(plan.Ask(UINT64_MAX, 2));
}

}  // namespace
}  // namespace shoal::client
