#include "tools/cli/times.h"

#include <gtest/gtest.h>

#include <ctime>
#include <map>

#include "common/report/event.h"
#include "common/report/values.h"

namespace shoal::cli {
namespace {

constexpr int64_t kNs = 1'000'000'000;

// Returns the given local time in December 2026, in nanoseconds since 1970.
int64_t December(int day, int hour, int minute) {
  tm parts{.tm_min = minute, .tm_hour = hour, .tm_mday = day, .tm_mon = 11, .tm_year = 126, .tm_isdst = -1};
  return mktime(&parts) * kNs;
}

TEST(Times, OfThePast) {
  const int64_t now = December(27, 16, 30);
  const auto since = [now](const char* text) { return ParseTime(text, TimeUse::kPast, now).value_or(-1); };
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

TEST(Times, OfEventsAreAnAgeOrATimeAsItIsPrinted) {
  const int64_t now = 1'800'000'000'000'000'000;
  EXPECT_EQ(*ParseTime("2h", TimeUse::kEvents, now), now - 7200'000'000'000);
  EXPECT_EQ(*ParseTime(LocalTime(now), TimeUse::kEvents, now), now);
  EXPECT_EQ(*ParseTime(FormatTime(now), TimeUse::kEvents, now), now);
  EXPECT_EQ(*ParseTime("2027-01-15T08:00Z", TimeUse::kEvents, now), now);
  for (const char* bad : {"", "2027-13-45", "2027-01-15 08:00 or so"})
    EXPECT_FALSE(ParseTime(bad, TimeUse::kEvents, now)) << bad;
}

// Parses times in the Central European time zone, with the current time fixed at noon on 1 March 2027.
class TimesInEurope : public testing::Test {
 protected:
  TimesInEurope() {
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
  }
  ~TimesInEurope() override {
    unsetenv("TZ");
    tzset();
  }
  // Parses `text`, and returns the time formatted in UTC, or the error message.
  static std::string Read(const std::string& text, TimeUse use = TimeUse::kExpiry) {
    constexpr int64_t kNow = 1'803'898'800, kSecond = 1'000'000'000;
    const auto until = ParseTime(text, use, kNow * kSecond);
    if (!until) return until.error().message;
    const std::time_t seconds = *until / kSecond;
    std::tm utc{};
    char out[32];
    strftime(out, sizeof out, "%F %T", gmtime_r(&seconds, &utc));
    return out;
  }
};

TEST_F(TimesInEurope, ExpiryIsReadAsPeopleTypeIt) {
  const std::map<std::string, std::vector<std::string>> moments = {
      {"2027-06-30 22:00:00",
       {"2027-06-30", "2027/06/30", "30.6.2027", "30/6/2027", "6/30/2027", "30 June 2027", "June 30, 2027",
        "30-Jun-2027", "2027 June 30", "the 30th of June 2027"}},
      {"2027-06-30 16:00:00",
       {"2027-06-30 18:00", "2027-06-30T18:00:00", "30 June 2027 6 pm", "30.6.2027 18.00", "30/6/2027 at 6:00 PM",
        "2027-06-30T18:00+02:00", "2027-06-30 11:00 -0500", "2027-06-30 18:00 UTC+2", "2027-06-30 16:00 UTC",
        "2027-06-30T16:00:00.000000000Z"}},
      {"2027-07-01 00:00:00", {"2027-06-30 UTC"}},
      {"2027-07-06 22:00:00", {"6.7.2027", "2027-07-06"}},
      {"2027-03-01 23:00:00", {"today"}},
      {"2027-03-02 23:00:00", {"tomorrow"}},
      {"2027-03-02 17:00:30", {"tomorrow 18:00:30", "tomorrow at 6:00:30 pm"}},
      {"2027-03-01 13:00:00", {"2h", "in 2 hours", "2 hrs from now"}},
      {"2027-05-30 11:00:00", {"90d", "+90d", "90 days"}},
      {"2027-06-01 10:00:00", {"in 3 months", "3mo"}},
      {"2027-03-08 11:00:00", {"a week", "1w"}},
      {"2028-03-01 11:00:00", {"1y", "in one year"}},
  };
  for (const auto& [moment, texts] : moments) {
    for (const std::string& text : texts) EXPECT_EQ(Read(text), moment) << text;
  }
}

TEST_F(TimesInEurope, ExpiryIsNotGuessed) {
  const std::string both = " is 2027-07-06 or 2027-06-07: write the one that you mean";
  for (const char* text : {"06/07/2027", "6-7-2027", "06/07/2027 18:00"})
    EXPECT_EQ(Read(text), "'" + std::string(text) + "'" + both);
  EXPECT_EQ(Read("3m"), "'3m' is 3 minutes or 3 months: write 3min or '3 months'");
  EXPECT_EQ(Read("6/7/27"), "'6/7/27' has no year of four digits: write it as in 2027-06-30");
  EXPECT_EQ(Read("2027-03-01 11:59"), "'2027-03-01 11:59' is over already");
  for (const char* text : {"10:30 2027-06-30", "18:00", "2027-02-29", "2027-06-30 25:00", "2027-06-30 18:00 CST",
                           "-90d", "0d", "June 2027", "30 June", "soon", ":", "UTC"})
    EXPECT_NE(Read(text).find("is no date"), std::string::npos) << text << ": " << Read(text);
}

TEST_F(TimesInEurope, EachUseHasItsMeaning) {
  struct Row {
    // `past`, `events` and `expiry` are the expected UTC times for each TimeUse. Empty means that `text` is refused,
    // and "=" means the same as in the previous column.
    std::string text, past, events, expiry;
  };
  const Row rows[] = {
      {"12h", "2027-02-28 23:00:00", "=", "2027-03-01 23:00:00"},
      {"12h ago", "2027-02-28 23:00:00", "=", ""},
      {"1h30m", "2027-03-01 09:30:00", "=", ""},
      {"3m", "2027-03-01 10:57:00", "=", ""},
      {"1mo", "2027-01-30 11:00:00", "=", "2027-04-01 10:00:00"},
      {"90", "", "2027-03-01 10:58:30", ""},
      {"100y", "", "1927-03-26 11:00:00", "2127-03-01 11:00:00"},
      {"now", "2027-03-01 11:00:00", "=", ""},
      {"yesterday", "2027-02-27 23:00:00", "=", ""},
      {"tomorrow", "2027-03-01 23:00:00", "=", "2027-03-02 23:00:00"},
      {"friday", "2027-02-25 23:00:00", "=", ""},
      {"14:30", "2027-03-01 13:30:00", "=", ""},
      {"@1000000000", "2001-09-09 01:46:40", "=", ""},
      {"2027-06-30", "2027-06-29 22:00:00", "=", "2027-06-30 22:00:00"},
      {"2027-06-30Z", "2027-06-30 00:00:00", "=", "2027-07-01 00:00:00"},
      {"2027-6-3 8:5", "2027-06-03 06:05:00", "=", "="},
      {"30 June 2027 6 pm", "2027-06-30 16:00:00", "=", "="},
      {"2027-06-30T18:00:07+02:00", "2027-06-30 16:00:07", "=", "="},
      {"2027-06-30 18:00.30", "2027-06-30 16:00:30", "=", "="},
      {"2027-11-31", "", "", ""},
      {"2027-06-30T23:59:60Z", "", "", ""},
      {"1970-01-01", "", "1969-12-31 23:00:00", ""},
      {"9999-12-31", "", "2262-04-11 23:47:15", ""},
      {"2027-13-01", "", "", ""},
      {"06/07/2027", "", "", ""},
      {"-2h", "", "", ""},
  };
  for (const Row& row : rows) {
    std::string wanted;
    for (const auto& [use, cell] : {std::pair(TimeUse::kPast, row.past), std::pair(TimeUse::kEvents, row.events),
                                    std::pair(TimeUse::kExpiry, row.expiry)}) {
      if (cell != "=") wanted = cell;
      const std::string got = Read(row.text, use);
      EXPECT_EQ(got.starts_with('\'') ? "" : got, wanted)
          << row.text << ", use " << static_cast<int>(use) << ": " << got;
    }
  }
}

TEST(Times, EventsKeepTheFractionOfASecond) {
  EXPECT_EQ(*ParseTime("2001-09-09T01:46:40.5Z", TimeUse::kEvents, 0), kNs * kNs + kNs / 2);
}

}  // namespace
}  // namespace shoal::cli
