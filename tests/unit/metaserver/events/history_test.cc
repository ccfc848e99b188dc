#include "metaserver/events/history.h"

#include <gtest/gtest.h>

namespace shoal::meta {
namespace {

constexpr uint32_t kHour = 3600, kDay = 24 * kHour, kMonth = 31 * kDay;

// Advances `*now_ns` by `seconds`, adding a sample with ten operations to `history` for every five seconds.
void Pass(History& history, uint32_t seconds, int64_t* now_ns) {
  for (uint32_t i = 0; i < seconds; i += 5) {
    pb::Sample sample;
    *now_ns += 5'000'000'000;
    sample.set_time_ns(*now_ns);
    sample.set_window_ms(5000);
    sample.set_operation_p99_ns(i);
    sample.mutable_all()->set_operations(10);
    history.Add(sample);
  }
}

pb::TopResponse Fill(const History& history, uint32_t seconds) {
  pb::TopResponse filled;
  history.Fill(seconds, &filled);
  return filled;
}

uint64_t Operations(const pb::TopResponse& filled) {
  uint64_t sum = 0;
  for (const pb::Sample& sample : filled.history()) sum += sample.all().operations();
  return sum;
}

TEST(HistoryTest, GoesBackAnHourADayAndAMonth) {
  History history;
  int64_t now = 0;
  Pass(history, 2 * kHour + 10, &now);
  EXPECT_EQ(Fill(history, kHour).history_size(), 720);
  const pb::TopResponse day = Fill(history, kDay);
  ASSERT_EQ(day.history_size(), 121) << "a minute each, and the one that has begun";
  EXPECT_EQ(day.history(0).window_ms(), 60'000u);
  EXPECT_EQ(day.history(0).time_ns(), 60'000'000'000);
  EXPECT_EQ(day.history(0).operation_p99_ns(), 55u) << "the worst";
  EXPECT_EQ(Operations(day), 2 * 7200u + 20u);
  EXPECT_EQ(Operations(Fill(history, kMonth)), 2 * 7200u + 20u);
  EXPECT_EQ(Fill(history, kMonth).history_size(), 5);
}

TEST(HistoryTest, GoesOnAtAStandbyAsIfNothingHadHappened) {
  History primary, standby, next;
  int64_t now = 0;
  Pass(primary, 2 * kHour + 10, &now);
  for (const uint32_t seconds : {kHour, kDay, kMonth}) standby.Take(seconds, Fill(primary, seconds));
  ASSERT_TRUE(next.Decode(standby.Encode()));
  int64_t same = now;
  Pass(primary, 100, &now);
  Pass(next, 100, &same);
  for (const uint32_t seconds : {kHour, kDay, kMonth})
    EXPECT_EQ(Fill(next, seconds).SerializeAsString(), Fill(primary, seconds).SerializeAsString()) << seconds;
}

TEST(HistoryTest, ADayIsKeptAsADayAndGoesOnAfterARestart) {
  History history;
  int64_t now = 0;
  Pass(history, 2 * kDay, &now);
  EXPECT_EQ(Fill(history, kDay).history_size(), 24 * 60);
  EXPECT_EQ(Fill(history, kMonth).history_size(), 96);
  History after;
  ASSERT_TRUE(after.Decode(history.Encode()));
  EXPECT_EQ(Fill(after, kDay).SerializeAsString(), Fill(history, kDay).SerializeAsString());
  EXPECT_EQ(Fill(after, kMonth).SerializeAsString(), Fill(history, kMonth).SerializeAsString());
  std::string torn = history.Encode();
  torn.resize(torn.size() / 2);
  EXPECT_FALSE(after.Decode(torn));
  EXPECT_FALSE(after.Decode(""));
}

}  // namespace
}  // namespace shoal::meta
