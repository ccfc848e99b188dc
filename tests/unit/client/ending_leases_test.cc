// Tests EndingLeases: what a client may still do under a recalled or lost lease, and for how long it lists that lease
// as held when it reconnects.
#include "client/state/ending_leases.h"

#include <gtest/gtest.h>

namespace shoal::client {
namespace {

constexpr InodeId kFile{7};

LeaseMode ClaimOf(const EndingLeases& leases) {
  const auto claims = leases.Claims();
  return claims.empty() ? LeaseMode::kNone : claims.front().second;
}

TEST(EndingLeasesTest, ARecalledLeaseIsClaimedUntilTheAnswerWhateverHappensToTheSession) {
  struct Step {
    LeaseEvent event;
    bool reads, writes_back;
  };
  EndingLeases leases;
  leases.Recall(kFile, LeaseMode::kExclusive, false);
  for (const Step step : {Step{LeaseEvent::kWriteBack, true, true}, Step{LeaseEvent::kStopReads, false, true},
                          Step{LeaseEvent::kResumeReads, true, true}, Step{LeaseEvent::kWrittenBack, false, false}}) {
    leases.Advance(kFile, step.event);
    leases.VoidLost();
    leases.Dropped(kFile);
    EXPECT_TRUE(leases.IsInRecall(kFile));
    EXPECT_EQ(ClaimOf(leases), LeaseMode::kExclusive);
    EXPECT_EQ(leases.Permit(kFile, LeaseUse::kRead), step.reads);
    EXPECT_EQ(leases.Permit(kFile, LeaseUse::kWriteBack), step.writes_back);
    EXPECT_FALSE(leases.Permit(kFile, LeaseUse::kCache));
  }
  leases.Advance(kFile, LeaseEvent::kAnswer);
  EXPECT_EQ(leases.StateOf(kFile), LeaseState::kLost);
  EXPECT_EQ(ClaimOf(leases), LeaseMode::kNone);
}

TEST(EndingLeasesTest, ALostLeasePermitsNothingButItsClaim) {
  EndingLeases leases;
  leases.Lose(kFile, LeaseMode::kExclusive);
  for (const LeaseUse use : {LeaseUse::kCache, LeaseUse::kRead, LeaseUse::kWriteBack})
    EXPECT_FALSE(leases.Permit(kFile, use));
  leases.Dropped(kFile);
  EXPECT_EQ(ClaimOf(leases), LeaseMode::kExclusive) << "there may be writes that are not written out";
  leases.VoidLost();
  EXPECT_EQ(leases.StateOf(kFile), LeaseState::kLost);
}

TEST(EndingLeasesTest, WhatTheKernelStillCachesStaysClaimedAfterARecallThatDoesNotDropIt) {
  for (const bool drops : {false, true}) {
    EndingLeases leases;
    leases.Lose(kFile, LeaseMode::kExclusive);
    leases.Recall(kFile, LeaseMode::kNone, true);
    if (drops) leases.RecallOutdated(kFile);
    EXPECT_EQ(ClaimOf(leases), LeaseMode::kExclusive);
    leases.Advance(kFile, LeaseEvent::kAnswer);
    EXPECT_EQ(ClaimOf(leases), drops ? LeaseMode::kNone : LeaseMode::kShared);
    leases.Dropped(kFile);
    EXPECT_EQ(leases.StateOf(kFile), LeaseState::kLost);
  }
}

}  // namespace
}  // namespace shoal::client
