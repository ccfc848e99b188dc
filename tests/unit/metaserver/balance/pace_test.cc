#include "metaserver/scheduler/pace.h"

#include <gtest/gtest.h>

namespace shoal {
namespace {

// A second of a hundred calls, each so long.
void Second(ClientWork* work, double milliseconds) {
  work->calls += 100;
  work->ns += static_cast<uint64_t>(100 * milliseconds * 1e6);
}

TEST(Share, YieldsWhileClientsSufferAndComesBack) {
  Share share;
  ClientWork work;
  for (int i = 0; i < 30; ++i) {
    Second(&work, 4);
    share.Look(work, false);
  }
  EXPECT_EQ(share.value(), 1);
  for (int i = 0; i < 5; ++i) {
    Second(&work, 8);  // slower than before, but nobody minds
    share.Look(work, true);
  }
  EXPECT_EQ(share.value(), 1);
  Second(&work, 40);  // one bad second
  share.Look(work, true);
  EXPECT_EQ(share.value(), 1);
  for (int i = 0; i < 2; ++i) {
    Second(&work, 40);
    share.Look(work, true);
  }
  EXPECT_EQ(share.value(), 0.25);
  for (int i = 0; i < 10; ++i) {
    Second(&work, 40);
    share.Look(work, true);
  }
  EXPECT_EQ(share.value(), Share::kLeast);
  for (int i = 0; i < 10; ++i) {
    Second(&work, 5);
    share.Look(work, true);
  }
  EXPECT_EQ(share.value(), 1);
}

TEST(Share, WhatIsSlowWithoutMovesIsNotBlamedOnThem) {
  Share share;
  ClientWork work;
  for (int i = 0; i < 60; ++i) {
    Second(&work, 50);  // large writes to slow disks
    share.Look(work, false);
  }
  for (int i = 0; i < 10; ++i) {
    Second(&work, 60);
    share.Look(work, true);
  }
  EXPECT_EQ(share.value(), 1);
  share.Look(ClientWork{}, true);  // the server was started again
  EXPECT_EQ(share.value(), 1);
}

TEST(Share, SparesWhatClientsLeave) {
  const auto spare = [](double calm_ms, double moving_ms, size_t disks) {
    Share share;
    ClientWork work;
    for (int i = 0; i < 70; ++i) {
      Second(&work, i < 60 ? calm_ms : moving_ms);
      share.Look(work, i >= 60, disks);
    }
    return share.spare();
  };
  EXPECT_EQ(spare(2, 2.5, 24), 1) << "the disks are nearly idle";
  EXPECT_EQ(spare(2, 2.5, 1), Share::kWhileBusy);
  EXPECT_EQ(spare(2, 3, 24), Share::kWhileBusy) << "they have lost a third of their speed";
}

TEST(Budget, KeepsTheRateWhateverTheSizes) {
  Budget budget;
  Budget::Time now{1s};
  constexpr double kRate = 10e6;
  uint64_t sent = 0, sizes[] = {64'000'000, 16'000, 5'000'000, 1'000'000};
  size_t next = 0;
  for (int i = 0; i < 60000; ++i, now += 10ms) {  // ten minutes
    budget.Grow(now, kRate);
    while (budget.open()) {
      budget.Spend(sizes[next % 4]);
      sent += sizes[next++ % 4];
    }
  }
  EXPECT_NEAR(static_cast<double>(sent), 600 * kRate, 0.02 * 600 * kRate);
}

}  // namespace
}  // namespace shoal
