// Tests which locks and open files a silent client keeps, and for how long.
#include "metaserver/sessions/absent_clients.h"

#include <gtest/gtest.h>

namespace shoal::meta {
namespace {

class Sleeper : public testing::Test {
 protected:
  static constexpr InodeId kDatabase{7}, kScratch{8};
  static constexpr LockOwner kHolder{SessionId(1), 1}, kOther{SessionId(2), 1};
  static constexpr LockRange kHeld{.start = 10, .end = 19};

  void SetUp() override { ASSERT_TRUE(table.Lock(kDatabase, false, kHolder, kHeld)); }
  void FallSilent(const std::vector<InodeId>& delegated = {}, bool holds = true) {
    absent.Add(kHolder.session, {.identity = identity, .last_seen = began, .holds = holds, .open_files = {kScratch}});
    absent.KeepLocks(kHolder.session, delegated);
  }
  bool Take(InodeId file, bool flock, const LockRange& span) {
    absent.Yield(file, flock, span);
    return table.Lock(file, flock, kOther, span).has_value();
  }
  bool Retakes(bool buffering = false) const {
    return absent.MayRetake(identity, {kDatabase, false, kHeld, buffering});
  }

  const AbsentClients::Identity identity{"laptop", 0, 0};
  const SteadyTime began = Now();
  LockTable table;
  std::vector<InodeId> closed;
  AbsentClients absent{table, [this](SessionId, InodeId file) { closed.push_back(file); }};
};

TEST_F(Sleeper, KeepsALockThatNoRequestConflictsWith) {
  FallSilent();
  EXPECT_TRUE(Retakes(true));
  EXPECT_TRUE(Take(kDatabase, false, kHeld));
  EXPECT_TRUE(Take(kDatabase, false, {.start = 20, .end = 29, .exclusive = true}));
  EXPECT_TRUE(Take(kDatabase, true, {.exclusive = true}));
  EXPECT_EQ(table.FilesOf(kHolder.session), std::vector{kDatabase});
  EXPECT_TRUE(Retakes());
  EXPECT_FALSE(Retakes(true));
  EXPECT_FALSE(absent.MayRetake({"laptop", 1, 0}, {kDatabase, false, kHeld}));
}

TEST_F(Sleeper, LosesOnlyTheFileThatAnotherClientWants) {
  ASSERT_TRUE(table.Lock(kScratch, true, kHolder, {.exclusive = true}));
  FallSilent();
  EXPECT_TRUE(Take(kDatabase, false, {.start = 19, .end = 19, .exclusive = true}));
  table.ReleaseSession(kOther.session);
  EXPECT_FALSE(Retakes());
  EXPECT_TRUE(absent.MayRetake(identity, {kScratch, true, {.exclusive = true}}));
  EXPECT_TRUE(closed.empty());
}

TEST_F(Sleeper, KeepsNoLockForWhichAnotherClientWaits) {
  bool granted = false;
  table.LockOrWait(kDatabase, false, kOther, {.exclusive = true}, 1,
                   [&](const Status& status) { return granted = status.has_value(); });
  FallSilent();
  EXPECT_TRUE(granted);
  EXPECT_FALSE(Retakes());
}

TEST_F(Sleeper, LosesADelegatedLockOfWhichTheTableKnewNothing) {
  FallSilent({kScratch});
  EXPECT_TRUE(Take(kScratch, false, {.start = 5, .end = 5}));
  EXPECT_TRUE(absent.MayRetake(identity, {kScratch, false, {.start = 6, .end = 6, .exclusive = true}}));
  EXPECT_FALSE(absent.MayRetake(identity, {kScratch, false, {.start = 5, .end = 6, .exclusive = true}}));
  absent.YieldAll(kScratch);
  EXPECT_FALSE(absent.MayRetake(identity, {kScratch, false, {.start = 6, .end = 6}}));
}

TEST_F(Sleeper, MayRepeatItsReturn) {
  FallSilent();
  absent.Returned(identity);
  EXPECT_EQ(table.held(), 0U);
  EXPECT_EQ(closed, std::vector{kScratch});
  EXPECT_EQ(absent.Find(kHolder.session), nullptr);
  EXPECT_TRUE(Retakes());
}

TEST_F(Sleeper, HoldsNothingOnceItsSuccessorHasCome) {
  FallSilent();
  absent.Returned({"laptop", 1, 5});
  EXPECT_EQ(table.held(), 1U);
  absent.Returned({"laptop", 1, 0});
  EXPECT_EQ(table.held(), 0U);
  EXPECT_EQ(closed, std::vector{kScratch});
}

TEST_F(Sleeper, HoldsNothingIfItsProcessSeemsToHaveExited) {
  FallSilent({}, false);
  EXPECT_EQ(table.held(), 0U);
  EXPECT_EQ(absent.Find(kHolder.session), nullptr);
  EXPECT_TRUE(Retakes());
  EXPECT_TRUE(Take(kDatabase, false, {.exclusive = true}));
  EXPECT_FALSE(Retakes());
}

TEST_F(Sleeper, LosesAllAfterADay) {
  FallSilent();
  absent.Expire(began + std::chrono::hours(24));
  EXPECT_NE(absent.Find(kHolder.session), nullptr);
  absent.Expire(began + std::chrono::hours(25));
  EXPECT_EQ(table.held(), 0U);
  EXPECT_EQ(closed, std::vector{kScratch});
  EXPECT_FALSE(Retakes());
  EXPECT_TRUE(absent.all().empty());
}

}  // namespace
}  // namespace shoal::meta
