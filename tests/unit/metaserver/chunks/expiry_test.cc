// Tests when deleted data expires: a jump of the wall clock must expire nothing early, and the deletion of replicas
// waits for the next metadata backup.
#include <gtest/gtest.h>

#include "metaserver/registry/held_drops.h"
#include "metaserver/txn/expiry_clock.h"

namespace shoal::meta {
namespace {

using namespace std::chrono_literals;

class ExpiryClockTest : public testing::Test {
 protected:
  static constexpr std::chrono::nanoseconds kWeek = 7 * 24h;
  ExpiryClockTest() {
    life_.set_clock_ns(now_.wall_ns);
    Restart();
  }
  void Restart() { clock_ = ExpiryClock(life_, now_); }
  void Jump(std::chrono::nanoseconds by) { now_.wall_ns += by.count(); }
  void Run(std::chrono::nanoseconds time) {
    for (; time > 0ns; time -= 1min) {
      if (clock_.IsNoteDue(now_, true)) {
        clock_.Note(now_, &life_);
        Restart();
      }
      Jump(1min);
      now_.boot += 1min;
    }
  }
  bool IsWeekOld(int64_t time_ns) const { return time_ns <= clock_.Ago(kWeek, now_); }

  ExpiryClock::Moment now_{1'800'000'000'000'000'000, 1s};
  pb::LifeRecord life_;
  ExpiryClock clock_;
};

TEST_F(ExpiryClockTest, RestartsAreNoJumps) {
  const int64_t removed = now_.wall_ns;
  for (int day = 0; day < 7; ++day) {
    EXPECT_FALSE(IsWeekOld(removed));
    Run(24h);
    Restart();
  }
  EXPECT_TRUE(IsWeekOld(removed));
  EXPECT_EQ(life_.clock_jumps_size(), 0);
}

TEST_F(ExpiryClockTest, AJumpDoesNotCountForWhatIsOlder) {
  for (const bool restart : {false, true}) {
    const int64_t before = now_.wall_ns;
    Run(24h);
    Jump(8 * 24h);
    if (restart) Restart();
    EXPECT_FALSE(IsWeekOld(before));
    Run(1h);
    const int64_t after = now_.wall_ns;
    Run(6 * 24h - 2h);
    EXPECT_FALSE(IsWeekOld(before));
    Run(2h);
    EXPECT_TRUE(IsWeekOld(before));
    EXPECT_FALSE(IsWeekOld(after));
    Run(24h);
    EXPECT_TRUE(IsWeekOld(after));
  }
}

TEST_F(ExpiryClockTest, AClockThatWasBehindAndIsCorrectedExpiresNothing) {
  Jump(-8 * 24h);
  Run(1h);
  const int64_t removed = now_.wall_ns;
  EXPECT_FALSE(IsWeekOld(removed));
  Jump(8 * 24h);
  Run(6 * 24h);
  EXPECT_FALSE(IsWeekOld(removed));
}

TEST(HeldDrops, WaitForTheNextBackupButTenMinutesAtMost) {
  constexpr int64_t kMinute = 60'000'000'000, kNow = 1000 * kMinute;
  EXPECT_EQ(HeldDrops::ReleasedUpTo(kNow, kNow - kMinute), kNow - kMinute);
  EXPECT_EQ(HeldDrops::ReleasedUpTo(kNow, 0), kNow - 10 * kMinute);
  EXPECT_EQ(HeldDrops::ReleasedUpTo(kNow, INT64_MAX), kNow) << "no backups are made";
  HeldDrops held;
  held.Add(kNow, 5);
  held.Add(kNow + kMinute, 7);
  held.Release(kNow);
  EXPECT_EQ(held.bytes(), 7u);
}

}  // namespace
}  // namespace shoal::meta
