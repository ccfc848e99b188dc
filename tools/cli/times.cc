#include "tools/cli/times.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <chrono>
#include <ctime>
#include <optional>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "common/daemon/config.h"
#include "tools/cli/words.h"

namespace shoal::cli {
namespace {

constexpr int64_t kSecond = 1'000'000'000;
constexpr int64_t kLatest = 7'258'118'400;  // 2200-01-01, in seconds
constexpr std::string_view kMonths[] = {"january", "february", "march",     "april",   "may",      "june",
                                        "july",    "august",   "september", "october", "november", "december"};

std::unexpected<Error> NoDate(const std::string& text) {
  return Mistyped(text, "is no date: write 2027-06-30, 30 June 2027 18:00, 90d or 2 weeks");
}

struct Token {
  std::string text;  // a run of lower-case letters, or a run of digits
  char mark = ' ';   // the punctuation before the token, ignoring blanks and commas; ' ' if none
  bool IsNumber() const { return std::isdigit(static_cast<unsigned char>(text[0])) != 0; }
  bool IsYear() const { return IsNumber() && text.size() == 4; }
  int Value() const { return text.size() > 8 ? -1 : std::stoi(text); }
};
using Tokens = std::vector<Token>;

Tokens Tokenize(const std::string& text) {
  Tokens words;
  int kind = 0;
  char mark = ' ';
  for (unsigned char c : text) {
    const int now = std::isdigit(c) ? 1 : std::isalpha(c) ? 2 : 0;
    if (now && now != kind) words.push_back({"", std::exchange(mark, ' ')});
    if (now) {
      words.back().text += static_cast<char>(std::tolower(c));
    } else if (!std::isspace(c) && c != ',') {
      mark = static_cast<char>(c);
    }
    kind = now;
  }
  std::erase_if(words, [](const Token& word) {  // drop filler words, as in "the 30th of June"
    constexpr std::string_view kIdle[] = {"st", "nd", "rd", "th", "of", "the"};
    return std::ranges::find(kIdle, word.text) != std::end(kIdle);
  });
  return words;
}

// Returns the month (1 to 12) whose name begins with `word`, which needs at least three letters. Returns 0 if there is
// none.
int MonthOf(const std::string& word) {
  for (size_t i = 0; i < std::size(kMonths); ++i) {
    if (word.size() >= 3 && kMonths[i].starts_with(word)) return static_cast<int>(i) + 1;
  }
  return 0;
}

struct Date {
  int year = 0, month = 0, day = 0;
  bool ok() const {
    using namespace std::chrono;
    if (month > 12 || day > 31) return false;  // chrono's month and day hold one byte, so a larger value could wrap
    return year_month_day{std::chrono::year(year), std::chrono::month(static_cast<unsigned>(month)),
                          std::chrono::day(static_cast<unsigned>(day))}
        .ok();
  }
  std::string ToString() const { return fmt::format("{:04}-{:02}-{:02}", year, month, day); }
};

// Returns `now_ns` as calendar time in the zone that is `zone` seconds ahead of UTC, or in local time if `zone` is
// unset.
std::tm DayAndTime(int64_t now_ns, std::optional<int> zone) {
  const std::time_t now = now_ns / kSecond + zone.value_or(0);
  std::tm there{};
  zone ? gmtime_r(&now, &there) : localtime_r(&now, &there);
  there.tm_isdst = -1;  // let mktime determine daylight saving, as the caller may change the date
  return there;
}

struct Unit {
  std::string_view names;
  int seconds, months;
};
constexpr Unit kUnits[] = {{" s sec secs second seconds ", 1, 0},   {" min mins minute minutes ", 60, 0},
                           {" h hr hrs hour hours ", 3600, 0},      {" d day days ", 86400, 0},
                           {" w wk wks week weeks ", 7 * 86400, 0}, {" mo month months ", 0, 1},
                           {" y yr yrs year years ", 0, 12}};

// Parses a span such as "90d", "in 2 weeks" or "a month from now". Returns the time that far ahead, in seconds since
// 1970, or nullopt if `text` is not a span.
Result<std::optional<int64_t>> ParseSpan(const std::string& text, int64_t now_ns) {
  Tokens words = Tokenize(text);
  if (!words.empty() && words[0].text == "in") words.erase(words.begin());
  if (words.size() == 4 && words[2].text == "from" && words[3].text == "now") words.resize(2);
  if (words.size() != 2 || MonthOf(words[1].text)) return std::nullopt;
  const bool one = words[0].text == "a" || words[0].text == "an" || words[0].text == "one";
  if (!one && !words[0].IsNumber()) return std::nullopt;
  const int number = one ? 1 : words[0].Value();
  if (words[1].text == "m")
    return Mistyped(text, fmt::format("is {0} minutes or {0} months: write {0}min or '{0} months'", number));
  const auto unit = std::ranges::find_if(
      kUnits, [&](const Unit& u) { return u.names.find(" " + words[1].text + " ") != u.names.npos; });
  const bool ahead = (words[0].mark == ' ' || words[0].mark == '+') && words[1].mark == ' ';
  if (unit == std::end(kUnits) || !ahead || number <= 0 || number > 100'000) return NoDate(text);
  if (unit->seconds) return now_ns / kSecond + int64_t{number} * unit->seconds;
  std::tm then = DayAndTime(now_ns, std::nullopt);
  then.tm_mon += number * unit->months;
  return static_cast<int64_t>(std::mktime(&then));
}

// Parses a date from the first three tokens of `words`. `text` is used for error messages.
Result<Date> ParseDate(const std::string& text, const Tokens& words) {
  if (words.size() < 3) return NoDate(text);
  // "30 June 2027", "June 30 2027", "2027 June 30"
  for (const auto& [day, month, year] : {std::array{0, 1, 2}, std::array{1, 0, 2}, std::array{2, 1, 0}}) {
    const int named = MonthOf(words[month].text);
    if (named && words[day].IsNumber() && words[year].IsYear())
      return Date{words[year].Value(), named, words[day].Value()};
  }
  const char mark = words[1].mark;
  if (!std::all_of(words.begin(), words.begin() + 3, [](const Token& word) { return word.IsNumber(); }) ||
      mark != words[2].mark || mark == ':')
    return NoDate(text);
  const int a = words[0].Value(), b = words[1].Value(), c = words[2].Value();
  if (words[0].IsYear()) return Date{a, b, c};
  if (!words[2].IsYear()) return Mistyped(text, "has no year of four digits: write it as in 2027-06-30");
  const Date day_first{c, b, a}, month_first{c, a, b};
  if (mark == '.' || a == b || !month_first.ok()) return day_first;
  if (!day_first.ok()) return month_first;
  return Mistyped(
      text, fmt::format("is {} or {}: write the one that you mean", day_first.ToString(), month_first.ToString()));
}

// Parses "18:00", "6 pm", "6:30 pm" or "18:00:00.000". Returns seconds since midnight, or nullopt if it is not a time
// of day.
std::optional<int> ParseTimeOfDay(Tokens words) {
  const std::string half = words.back().text;
  const bool twelve = half == "am" || half == "pm";
  if (twelve) words.pop_back();
  const size_t least = twelve ? 1 : 2;
  if (words.size() < least || words.size() > 4) return std::nullopt;
  int parts[4] = {};  // hour, minute, second, and a fraction that is ignored
  for (size_t i = 0; i < words.size(); ++i) {
    if (!words[i].IsNumber() || (i > 0 && words[i].mark != ':' && words[i].mark != '.')) return std::nullopt;
    parts[i] = words[i].Value();
  }
  auto [hour, minute, second, rest] = parts;
  if (twelve && (hour < 1 || hour > 12)) return std::nullopt;
  if (twelve) hour = hour % 12 + (half == "pm" ? 12 : 0);
  if (hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 || second > 59) return std::nullopt;
  return (hour * 60 + minute) * 60 + second;
}

// Removes a zone offset such as "+02:00", "-0500" or "+2" that follows the time in `text`. Returns it in seconds ahead
// of UTC, or nullopt if there is none.
std::optional<int> TakeZone(std::string* text) {
  const size_t time = text->find(':'), sign = text->find_last_of("+-");
  if (time == text->npos || sign == text->npos || sign < time) return std::nullopt;
  std::string digits = text->substr(sign + 1);
  std::erase(digits, ':');
  if (digits.size() <= 2) digits += "00";
  const bool good = (digits.size() == 3 || digits.size() == 4) &&
                    std::ranges::all_of(digits, [](unsigned char c) { return std::isdigit(c) != 0; });
  const int number = good ? std::stoi(digits) : 0, seconds = (number / 100 * 60 + number % 100) * 60;
  if (!good || number > 1400 || number % 100 > 59) return std::nullopt;
  const bool west = (*text)[sign] == '-';
  text->resize(sign);
  return west ? -seconds : seconds;
}

// Parses a date or a word like "tomorrow", with an optional time of day and zone. Returns seconds since 1970.
Result<int64_t> ParseDateAndTime(const std::string& text, TimeUse use, int64_t now_ns) {
  std::string rest = text;
  std::optional<int> zone = TakeZone(&rest);
  Tokens words = Tokenize(rest);
  if (words.empty()) return NoDate(text);
  if (const std::string& last = words.back().text; last == "z" || last == "utc" || last == "gmt") {
    zone = zone.value_or(0);
    words.pop_back();
  }
  std::tm at = DayAndTime(now_ns, zone);
  size_t used = 1;
  if (!words.empty() && (words[0].text == "today" || words[0].text == "tomorrow")) {
    at.tm_mday += words[0].text == "tomorrow" ? 1 : 0;
  } else if (!words.empty() && words[0].text == "yesterday") {
    --at.tm_mday;
  } else {
    TRY_ASSIGN(const Date date, ParseDate(text, words));
    if (!date.ok()) return NoDate(text);
    at.tm_year = date.year - 1900;
    at.tm_mon = date.month - 1;
    at.tm_mday = date.day;
    used = 3;
  }
  if (used < words.size() && (words[used].text == "t" || words[used].text == "at")) ++used;
  at.tm_hour = at.tm_min = at.tm_sec = 0;
  if (used >= words.size()) {
    if (use == TimeUse::kExpiry) ++at.tm_mday;
  } else {
    const auto seconds = ParseTimeOfDay({words.begin() + static_cast<ptrdiff_t>(used), words.end()});
    if (!seconds) return NoDate(text);
    at.tm_hour = *seconds / 3600;
    at.tm_min = *seconds / 60 % 60;
    at.tm_sec = *seconds % 60;
  }
  return static_cast<int64_t>(zone ? timegm(&at) - *zone : std::mktime(&at));
}

// Returns the fraction of a second in a time like "14:30:05.25", in nanoseconds; 0 if there is none.
int64_t FractionOf(const std::string& text) {
  const size_t colon = text.find(':');
  if (colon == text.npos || colon + 7 >= text.size() || text[colon + 3] != ':' || text[colon + 6] != '.') return 0;
  std::string digits = text.substr(colon + 7);
  digits = digits.substr(0, digits.find_first_not_of(kDigits));
  digits.resize(9, '0');
  return WholeNumber<int64_t>(digits).value_or(0);
}

// Rewrites date(1) output so that the year precedes the time: "Sun Dec 27 14:30:00 CET 2026" becomes "Dec 27 2026
// 14:30:00 CET". Returns other text unchanged.
std::string WithYearFirst(const std::string& text) {
  std::istringstream words(text);
  std::string weekday, month, day, time, zone, year, more;
  if (!(words >> weekday >> month >> day >> time >> zone >> year) || words >> more || !time.contains(':') ||
      !IsBareNumber(year))
    return text;
  return fmt::format("{} {} {} {} {}", month, day, year, time, zone);
}

// Replaces a leading weekday with the date of the last such day before today: "friday 14:30" may become "2026-12-25
// 14:30". Returns other text unchanged.
std::string WithDateOfWeekday(const std::string& text, int64_t now_ns) {
  const std::string rest = Trimmed(text).substr(Folded(text).starts_with("last ") ? 5 : 0);
  std::tm named{}, day{};
  const char* time = strptime(rest.c_str(), "%A", &named);
  if (!time || (*time && *time != ' ')) return text;
  const std::time_t now = now_ns / kSecond;
  localtime_r(&now, &day);
  day.tm_mday -= (day.tm_wday - named.tm_wday + 6) % 7 + 1;
  timegm(&day);  // normalizes the date if it fell into the previous month
  return fmt::format("{}-{}-{}{}", day.tm_year + 1900, day.tm_mon + 1, day.tm_mday, time);
}

// Parses an absolute time: a date, a weekday, a time of day or "@SECONDS". Returns seconds since 1970.
Result<int64_t> ParseTimeOnCalendar(const std::string& typed, TimeUse use, int64_t now_ns) {
  if (typed.starts_with('@')) {
    if (const auto seconds = WholeNumber<int64_t>(typed.substr(1))) return *seconds;
  }
  const std::string text = WithDateOfWeekday(WithYearFirst(typed), now_ns);
  Result<int64_t> seconds = ParseDateAndTime(text, use, now_ns);
  if (!seconds && text.find_first_of(kDigits) != text.npos && (text.contains(':') || Folded(text).ends_with('m')))
    seconds = ParseDateAndTime("today " + text, use, now_ns);
  if (seconds || !text.contains(' ')) return seconds;
  // Try the last word as a time zone abbreviation, such as CET. Abbreviations are ambiguous, so accept only that of
  // this machine's zone.
  const size_t blank = text.rfind(' ');
  TRY_ASSIGN(const std::time_t local, ParseDateAndTime(text.substr(0, blank), use, now_ns));
  std::tm there{};
  if (localtime_r(&local, &there) && text.substr(blank + 1) == there.tm_zone) return local;
  return seconds;
}

Result<int64_t> ParseExpiry(const std::string& text, int64_t now_ns) {
  TRY_ASSIGN(std::optional<int64_t> until, ParseSpan(text, now_ns));
  if (!until) {
    TRY_ASSIGN(until, ParseDateAndTime(text, TimeUse::kExpiry, now_ns));
  }
  if (*until <= now_ns / kSecond) return Mistyped(text, "is over already");
  if (*until > kLatest) return Mistyped(text, "is too far away: without --until a key does not expire");
  return *until * kSecond;
}

}  // namespace

Result<int64_t> ParseTime(const std::string& text, TimeUse use, int64_t now_ns) {
  if (use == TimeUse::kExpiry) return ParseExpiry(text, now_ns);
  if (Folded(text) == "now") return now_ns;
  const bool events = use == TimeUse::kEvents;
  const auto out_of_range = Mistyped(text, "is not between the years 1970 and 2262");
  std::string span = WithNumber(text);
  if (Folded(span).ends_with(" ago")) span.resize(span.size() - 4);
  if (const Result<Duration> ago = ParseDuration(span)) {
    if (!events && IsBareNumber(span)) return Mistyped(text, "needs a unit, as in 2h; or write a time, as in 14:30");
    if (!events && ago->count() > now_ns) return out_of_range;
    return now_ns - ago->count();
  }
  if (span.starts_with('-') || span.starts_with('+')) return Mistyped(text, "has a sign: write 2h or '2 hours ago'");
  const Result<int64_t> seconds = ParseTimeOnCalendar(text, use, now_ns);
  if (!seconds) return Mistyped(text, "is not a time: write '2 hours ago', yesterday, 14:30 or '2026-12-27 14:30'");
  if (events) return std::clamp(*seconds, INT64_MIN / kSecond, INT64_MAX / kSecond - 1) * kSecond + FractionOf(text);
  if (*seconds < 0 || *seconds >= INT64_MAX / kSecond) return out_of_range;
  return *seconds * kSecond + FractionOf(text);
}

}  // namespace shoal::cli
