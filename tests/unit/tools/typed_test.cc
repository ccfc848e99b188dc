#include "tools/cli/areas/typed.h"

#include <gtest/gtest.h>

#include <ctime>

#include "common/base/limits.h"

namespace shoal::cli {
namespace {

constexpr int64_t kNs = 1'000'000'000;

// In this machine's time zone.
int64_t December(int day, int hour, int minute) {
  tm parts{.tm_min = minute, .tm_hour = hour, .tm_mday = day, .tm_mon = 11, .tm_year = 126, .tm_isdst = -1};
  return mktime(&parts) * kNs;
}

TEST(Typed, SizeLimits) {
  for (const char* text : {"5TB", "5 TB", "5t", "5Ti", " 5 terabytes ", "5120GiB", "5,497,558,138,880"})
    EXPECT_EQ(ParseSizeLimit(text).value_or(0), 5ull << 40) << text;
  EXPECT_EQ(*ParseSizeLimit("1.5t"), 3ull << 39);
  EXPECT_EQ(*ParseSizeLimit("2PB"), 2ull << 50);
  EXPECT_EQ(*ParseSizeLimit("Unlimited"), kNoLimit);
  for (const char* text :
       {"", "-1", "-0", "1.5", "1,5T", "1,500GB", "1,00,000", "8192PB", "5T5", "5 t b", "18446744073709551615"})
    EXPECT_FALSE(ParseSizeLimit(text)) << text;
}

TEST(Typed, CountsAreDecimal) {
  for (const char* text : {"1000000", "1,000,000", "1_000_000", "1 000 000", "1M", "1m", "1000k", "1 million", "1e6"})
    EXPECT_EQ(ParseCountLimit(text).value_or(0), 1'000'000u) << text;
  EXPECT_EQ(*ParseCountLimit("4.1M"), 4'100'000u);
  EXPECT_EQ(*ParseCountLimit("50,000"), 50'000u);
  EXPECT_EQ(*ParseCountLimit("0"), 0u);
  EXPECT_EQ(*ParseCountLimit("unlimited"), kNoLimit);
  for (const char* text : {"", "k", "-1", "1.5", "1.000", "1,5M", "1,500k", "1,00", "5TB", "1MB", "1.2.3M", "1e200",
                           "1e-3", "9223372036854775808"})
    EXPECT_FALSE(ParseCountLimit(text)) << text;
}

TEST(Typed, PeriodsNeedAUnit) {
  for (const char* text : {"7d", "7D", "7 days", "1w", "a week", "weekly", "168h", "6d 24h"})
    EXPECT_EQ(ParsePeriod(text).value_or(0s), 168h) << text;
  EXPECT_EQ(*ParsePeriod("1h30m"), 90min);
  EXPECT_EQ(*ParsePeriod("1 hour 30 minutes"), 90min);
  EXPECT_EQ(*ParsePeriod("6 months"), 180 * 24h);
  EXPECT_TRUE(ParsePeriod("6M").error().message.contains("6mo"));
  EXPECT_TRUE(ParsePeriod("7").error().message.contains("7d"));
  for (const char* text :
       {"", "0", "0d", "1.5", "-7d", "1h-30m", "1h30", "30m1h", "6M", "500ms", "101y", "1e9d", "999999d"})
    EXPECT_FALSE(ParsePeriod(text)) << text;
  for (const char* text : {"1s", "1h30m", "30d", "1d1s"}) EXPECT_EQ(FormatPeriod(*ParsePeriod(text)), text);
}

TEST(Typed, Moments) {
  const int64_t now = December(27, 16, 30);
  const auto since = [now](const char* text) { return ParseSince(text, now).value_or(-1); };
  for (const char* text : {"2h", "2 hours ago", "1h60m AGO", "14:30", "2:30 pm", "today 14:30", "2026-12-27 14:30",
                           "2026-12-27T14:30:00", "27 Dec 2026 14:30"})
    EXPECT_EQ(since(text), December(27, 14, 30)) << text;
  EXPECT_EQ(since("an hour ago"), December(27, 15, 30));
  EXPECT_EQ(since("yesterday"), December(26, 0, 0));
  EXPECT_EQ(since("yesterday at 9am"), December(26, 9, 0));
  EXPECT_EQ(since("2026-12-20"), December(20, 0, 0));
  EXPECT_EQ(since("now"), now);
  EXPECT_EQ(since("Friday"), December(25, 0, 0));
  EXPECT_EQ(since("last sunday 9am"), December(20, 9, 0));
  EXPECT_EQ(since("@1000000000"), kNs * kNs);
  EXPECT_EQ(since("Sun Sep  9 01:46:40 UTC 2001"), kNs * kNs);
  EXPECT_EQ(since("2026-12-27 14:30 XYZ"), -1);
  EXPECT_EQ(since("2001-09-09T01:46:40.123456789Z"), kNs * kNs + 123'456'789);
  EXPECT_EQ(since("2001-09-09T03:46:40.5+02:00"), kNs * kNs + kNs / 2);
  EXPECT_EQ(since("2001-09-08T20:46:40-05:00"), kNs * kNs);
  for (const char* text : {"", " ", ":", "ago", "2", "14.30", "-2h", "-1:30", "25:00", "2026-02-30", "2026-257-01",
                           "03/04/2026", "9999-01-01", "1900-01-01", "100y", "soon", "Z"})
    EXPECT_EQ(since(text), -1) << text;
}

TEST(Typed, Users) {
  EXPECT_EQ(*ParseUser("root"), 0u);
  EXPECT_EQ(*ParseUser("+54321"), 54321u);
  for (const char* text : {"", "+", "-1", "4294967295", "4294967296", "no such user"})
    EXPECT_FALSE(ParseUser(text)) << text;
}

}  // namespace
}  // namespace shoal::cli
