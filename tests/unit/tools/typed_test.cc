#include "tools/cli/areas/typed.h"

#include <gtest/gtest.h>

#include "common/base/limits.h"

namespace shoal::cli {
namespace {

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

TEST(Typed, Users) {
  EXPECT_EQ(*ParseUser("root"), 0u);
  EXPECT_EQ(*ParseUser("+54321"), 54321u);
  for (const char* text : {"", "+", "-1", "4294967295", "4294967296", "no such user"})
    EXPECT_FALSE(ParseUser(text)) << text;
}

}  // namespace
}  // namespace shoal::cli
