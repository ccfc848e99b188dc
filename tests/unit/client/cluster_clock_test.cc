#include "client/session/cluster_clock.h"

#include <gtest/gtest.h>

namespace shoal::client {
namespace {

using namespace std::chrono_literals;

constexpr int64_t kMs = 1'000'000;
constexpr int64_t kThere = 1'800'000'000'000 * kMs;  // the metaserver's time in ns at the client's boot

int64_t There(BootTime at) { return kThere + at.count(); }

TEST(ClusterClock, IsLateByTheFastestAnswerAndNeverEarly) {
  ClusterClock clock;
  clock.Hear(There(100s - 30ms), 100s);
  EXPECT_EQ(clock.At(101s), There(101s) - 30 * kMs);
  clock.Hear(There(102s - 25ms), 102s);
  clock.Hear(There(103s - 80ms), 103s);
  EXPECT_EQ(clock.At(104s), There(104s) - 25 * kMs);
  clock.HearStamp(There(105s - 10ms), 105s);  // a timestamp that the metaserver gave to an operation
  EXPECT_EQ(clock.At(105s), There(105s) - 10 * kMs);
  clock.HearStamp(There(200s), 105s);  // far ahead, so it is from a wrong clock and is ignored
  EXPECT_EQ(clock.At(105s), There(105s) - 10 * kMs);
}

TEST(ClusterClock, NeverGoesBackUnlessTheOtherWasSetBack) {
  ClusterClock clock;
  clock.Hear(There(100s), 100s);
  for (BootTime at = 110s; at <= 130s; at += 10s) clock.Hear(There(at - 40ms), at);
  const int64_t before = clock.At(140s - 10ms);
  EXPECT_EQ(before, There(140s - 10ms));
  // By now the sample from the fast reply at 100 s has expired. The estimate must stand still instead of stepping back
  // by 40 ms.
  clock.Hear(There(140s - 40ms), 140s);
  EXPECT_EQ(clock.At(140s), before);
  EXPECT_EQ(clock.At(150s), There(150s) - 40 * kMs);
  clock.Hear(There(161s) - 3600 * 1000 * kMs, 161s);
  EXPECT_EQ(clock.At(161s), There(161s) - 3600 * 1000 * kMs);
}

TEST(ClusterClock, IsThisMachinesWhereBothAreOne) {
  ClusterClock clock;
  const int64_t before = WallClock();
  EXPECT_GE(clock.At(1s), before);  // the local clock, since the metaserver has not replied yet
  clock.Hear(There(1s), 1s);
  clock.UseOwn(true);
  const int64_t now = clock.At(1s);
  EXPECT_GE(now, before);
  EXPECT_LE(now, WallClock());
}

}  // namespace
}  // namespace shoal::client
