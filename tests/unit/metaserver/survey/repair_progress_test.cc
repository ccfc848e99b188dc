#include <gtest/gtest.h>

#include "common/base/event_loop.h"
#include "common/proto/events.pb.h"
#include "metaserver/scheduler/estimate.h"

namespace shoal::meta {
namespace {

// Simulates a repair that makes one 1 MiB copy in each tick of 100 ms.
class RepairProgressTest : public ::testing::Test {
 protected:
  void Tick(bool working = true) {
    now_ += 100ms;
    if (working) made_.chunks++, made_.bytes += 1 << 20;
    progress_.Tick(now_, made_, working);
  }
  pb::Progress Fill(uint64_t missing, uint64_t waiting = 0) {
    pb::Progress filled;
    progress_.Fill(made_, missing, waiting, &filled);
    return filled;
  }
  RepairProgress::Time now_{1h};
  Amount made_{1ull << 40, 5000};  // running totals of copies; they start with those of earlier repairs
  RepairProgress progress_;
};

TEST_F(RepairProgressTest, TheTotalStaysAndTheEndIsKnownSoon) {
  for (int i = 0; i < 600; ++i) Tick(false);  // an idle minute before the repair must not lower its measured speed
  progress_.Tick(now_, made_, true);
  for (int i = 1; i < 100; ++i) {
    Tick();
    const pb::Progress at = Fill(static_cast<uint64_t>(100 - i));
    EXPECT_EQ(at.done() + at.left(), 100u);
    if (i < 22) continue;
    EXPECT_NEAR(static_cast<double>(at.left_ms()), 100.0 * (100 - i), 20.0) << i;
    EXPECT_NEAR(static_cast<double>(at.bytes_per_second()), 10.0 * (1 << 20), 1e5);
  }
}

TEST_F(RepairProgressTest, AQueueThatIsEmptyForAMomentIsNoEnd) {
  for (int i = 0; i < 10; ++i) Tick();
  for (int i = 0; i < 20; ++i) Tick(false);
  Tick();
  EXPECT_EQ(Fill(50).done(), 10u) << "the first tick is its beginning";
  for (int i = 0; i < 40; ++i) Tick(false);
  Tick();
  EXPECT_EQ(Fill(50).done(), 0u) << "another repair";
}

TEST_F(RepairProgressTest, AStalledRepairHasNoEnd) {
  for (int i = 0; i < 50; ++i) Tick();
  progress_.Tick(now_ + 31s, made_, true);
  EXPECT_EQ(Fill(50).left_ms(), 0u);
}

TEST_F(RepairProgressTest, WhatCantBeCopiedIsNotLeft) {
  Tick();
  pb::Progress at = Fill(0, 7);
  EXPECT_EQ(at.left(), 0u);
  EXPECT_EQ(at.left_ms(), 0u);
  EXPECT_EQ(at.waiting(), 7u);
  for (int i = 0; i < 40; ++i) Tick(false);
  at = Fill(3, 7);
  EXPECT_EQ(at.left(), 0u);
  EXPECT_EQ(at.waiting(), 10u) << "nobody is copying: there is no room, or no server";
}

}  // namespace
}  // namespace shoal::meta
