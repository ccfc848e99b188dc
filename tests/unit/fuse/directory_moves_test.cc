#include "fuse/kernel/directory_moves.h"

#include <gtest/gtest.h>

#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

SystemCall CallTo(long number) { return SystemCall(std::to_string(number) + " 0x1 0x2"); }

// The kernel has cached /from/dir and /to, and another mount has moved /from/dir to /to/dir.
class DirectoryMovesTest : public testing::Test {
 protected:
  using Step = DirectoryMoves::Step;
  static constexpr uint64_t kTop = 1, kFrom = 10, kTo = 20, kDir = 30, kOther = 40;
  const Walker kWalker{7, CallTo(SYS_statx)}, kSecondWalker{8, CallTo(SYS_statx)}, kRenamer{9, CallTo(SYS_renameat2)};
  static constexpr Notification kWaiting{}, kFound{.done = true}, kMissing{.done = true, .known = false};

  DirectoryMovesTest() {
    moves_.Placed(kFrom, kTop, "from");
    moves_.Placed(kTo, kTop, "to");
    moves_.Placed(kDir, kFrom, "dir");
  }
  // Simulates a lookup by the thread kWalker that makes the kernel try to move the directory to /to/dir. `probe` is the
  // outcome of the invalidation that tests whether the move worked.
  void Try(const Notification& probe) {
    ASSERT_EQ(moves_.Conclude(Step::kTry, kDir, kTo, "dir", kWalker), Step::kTry);
    moves_.Follow(kDir, std::make_shared<Notification>(probe));
  }
  Step Probe(const Walker& walker, const Notification& probe) {
    EXPECT_EQ(moves_.Plan(kDir, kTo, "dir"), Step::kProbe);
    return moves_.AfterProbe(kDir, walker, moves_.IsRepeated(walker), probe);
  }

  Ledger ledger_{NewMemory()};
  KernelTraits kernel_{.expires_names = true};
  DirectoryMoves moves_{ledger_, kernel_};
};

TEST_F(DirectoryMovesTest, NothingMovesForANewDirectoryOrWithinItsParent) {
  EXPECT_EQ(moves_.Plan(kOther, kTo, "new"), Step::kNone);
  EXPECT_EQ(moves_.Plan(kDir, kFrom, "renamed"), Step::kNone);
  EXPECT_EQ(moves_.Conclude(Step::kNone, kDir, kFrom, "renamed", kWalker), Step::kNone);
  EXPECT_EQ(moves_.NameOf(kDir), "renamed");
  EXPECT_FALSE(moves_.IsRepeated(kWalker));
}

TEST_F(DirectoryMovesTest, AMoveIsTriedOnceTheOldNameIsDropped) {
  EXPECT_EQ(moves_.Plan(kDir, kTo, "dir"), Step::kDropOldName);
  EXPECT_TRUE(moves_.MayGetLocks(kWalker));
  EXPECT_EQ(moves_.AfterDrop(kWalker, kWaiting), Step::kRefused);
  EXPECT_EQ(moves_.AfterDrop(kWalker, kFound), Step::kTry);
  Try(kWaiting);
  EXPECT_EQ(moves_.LineOf(kDir), (std::vector{kDir, kTo, kTop}));
  EXPECT_EQ(moves_.Plan(kDir, kTo, "renamed"), Step::kTry);
}

TEST_F(DirectoryMovesTest, ARenameHoldsTheLockThatAMoveNeeds) {
  EXPECT_FALSE(moves_.MayGetLocks(kRenamer));
  const UnderWay::Mark renaming(moves_.renames());
  EXPECT_FALSE(moves_.MayGetLocks(kWalker));
  EXPECT_EQ(moves_.AfterDrop(kWalker, kFound), Step::kRefused);
  EXPECT_EQ(moves_.AfterForget(kDir), Step::kRefused);
}

TEST_F(DirectoryMovesTest, AWalkerWhoseCallIsUnknownTriesOnce) {
  const Walker hidden{.thread = kWalker.thread};
  EXPECT_TRUE(moves_.MayGetLocks(hidden));
  EXPECT_EQ(moves_.AfterDrop(hidden, kFound), Step::kTry);
  Try(kMissing);
  EXPECT_EQ(Probe(hidden, kMissing), Step::kRefused);
  moves_.WalkEnded(hidden.thread);
  EXPECT_FALSE(moves_.IsRepeated(hidden));
}

TEST_F(DirectoryMovesTest, AForgottenDirectoryNeedsNoMove) {
  EXPECT_TRUE(moves_.Forgotten(kDir));
  EXPECT_FALSE(moves_.Forgotten(kDir));
  EXPECT_EQ(moves_.Conclude(moves_.AfterForget(kDir), kDir, kTo, "dir", kWalker), Step::kNone);
  EXPECT_EQ(moves_.Plan(kDir, kTo, "dir"), Step::kNone);
}

TEST_F(DirectoryMovesTest, ADirectoryCannotGoBelowItself) {
  EXPECT_EQ(moves_.Plan(kFrom, kDir, "from"), Step::kRefused);
  EXPECT_EQ(moves_.Conclude(Step::kRefused, kFrom, kDir, "from", kWalker), Step::kRefused);
  EXPECT_EQ(moves_.LineOf(kFrom), (std::vector{kFrom, kTop}));
  EXPECT_FALSE(moves_.MayGetLocks(kWalker));  // this thread's path walk may have used up its one retry
  EXPECT_TRUE(moves_.MayGetLocks(kSecondWalker));
}

TEST_F(DirectoryMovesTest, EitherProbeConfirmsAMove) {
  Try(kFound);
  EXPECT_EQ(Probe(kWalker, kWaiting), Step::kNone);
  Try(kMissing);
  EXPECT_EQ(Probe(kWalker, kFound), Step::kNone);
  moves_.Conclude(Step::kNone, kDir, kTo, "dir", kWalker);
  EXPECT_EQ(moves_.Plan(kDir, kTo, "dir"), Step::kNone);
}

TEST_F(DirectoryMovesTest, OnlyARepeatedWalkIsRefusedAfterAFailedMove) {
  Try(kMissing);
  EXPECT_EQ(Probe(kSecondWalker, kMissing), Step::kTry);
  EXPECT_EQ(Probe(kWalker, kMissing), Step::kRefused);
}

TEST_F(DirectoryMovesTest, ADeclinedAnswerUsesNoAttempt) {
  Try(kMissing);
  moves_.Declined(kDir);
  EXPECT_EQ(Probe(kWalker, kMissing), Step::kTry);
}

TEST_F(DirectoryMovesTest, AWalkRisksASecondMoveOnlyIfItsFirstHasWorked) {
  Try(kWaiting);
  EXPECT_EQ(moves_.AfterDrop(kWalker, kFound), Step::kRefused);
  Try(kFound);
  EXPECT_EQ(moves_.AfterDrop(kWalker, kFound), Step::kTry);
  kernel_.expires_names = false;  // on such a kernel, the mount can't confirm that the first move worked
  EXPECT_EQ(moves_.AfterDrop(kWalker, kFound), Step::kRefused);
}

TEST_F(DirectoryMovesTest, WithoutExpiryAProbeOnlyTestsTheParentsLock) {
  EXPECT_EQ(moves_.ProbeName(kDir), "dir");
  kernel_.expires_names = false;
  EXPECT_EQ(moves_.ProbeName(kDir), "/");
  Try(kMissing);
  EXPECT_EQ(Probe(kWalker, kMissing), Step::kNone);
  EXPECT_EQ(Probe(kWalker, kWaiting), Step::kRefused);
}

TEST_F(DirectoryMovesTest, AListingLeavesMovedAndDeadDirectoriesToALookup) {
  EXPECT_TRUE(moves_.PlacedNow(kOther, kTo, "new"));
  EXPECT_EQ(moves_.NameOf(kOther), "new");
  EXPECT_TRUE(moves_.PlacedNow(kDir, kFrom, "dir"));
  EXPECT_FALSE(moves_.PlacedNow(kDir, kTo, "dir"));
  moves_.Died(kDir);
  EXPECT_FALSE(moves_.PlacedNow(kDir, kFrom, "dir"));
  moves_.Forgotten(kDir);
  EXPECT_TRUE(moves_.PlacedNow(kDir, kTo, "dir"));
}

TEST_F(DirectoryMovesTest, FilesAreNotFollowed) {
  moves_.Renamed(kOther, kTo, "file");
  moves_.Died(kOther);
  EXPECT_FALSE(moves_.Find(kOther) || moves_.IsDead(kOther));
}

TEST_F(DirectoryMovesTest, ALineEndsInACircle) {
  moves_.Renamed(kFrom, kDir, "from");
  EXPECT_EQ(moves_.LineOf(kDir), (std::vector{kDir, kFrom, kDir, kFrom}));
}

TEST_F(DirectoryMovesTest, TheNextWorkerKnowsPlacesAndDeadDirectories) {
  moves_.Renamed(kDir, kTo, "moved");
  moves_.Died(kFrom);
  const std::unique_ptr<Ledger> left = LeftBy(ledger_);
  DirectoryMoves next(*left, kernel_);
  next.Inherit();
  EXPECT_EQ(next.LineOf(kDir), (std::vector{kDir, kTo, kTop}));
  EXPECT_EQ(next.NameOf(kDir), "moved");
  EXPECT_TRUE(next.IsDead(kFrom));
}

}  // namespace
}  // namespace shoal::fuse
