#include "tools/cli/areas/typed.h"

#include <fmt/format.h>
#include <pwd.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <ctime>
#include <optional>
#include <sstream>
#include <utility>

#include "common/base/limits.h"
#include "common/daemon/config.h"
#include "tools/cli/key/until.h"

namespace shoal::cli {
namespace {

constexpr const char* kDigits = "0123456789";
constexpr int64_t kNsPerSecond = 1'000'000'000;
constexpr std::chrono::days kLongestPeriod(36'500);

std::unexpected<Error> Mistyped(const std::string& text, const std::string& why) {
  return Fail(ErrorCode::kInvalidArgument, fmt::format("'{}' {}", text, why));
}

std::string Trimmed(const std::string& text) {
  const size_t first = text.find_first_not_of(' ');
  return first == text.npos ? "" : text.substr(first, text.find_last_not_of(' ') + 1 - first);
}

std::string Folded(const std::string& text) {
  std::string lower = Trimmed(text);
  for (char& c : lower) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return lower;
}

bool IsUnlimited(const std::string& text) { return Folded(text) == "unlimited" || Folded(text) == "none"; }

bool IsBareNumber(const std::string& text) {
  return text.find_first_of(kDigits) != text.npos && text.find_first_not_of("0123456789. ") == text.npos;
}

template <typename T>
std::optional<T> WholeNumber(std::string_view text) {
  T number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

// "1,000,000" -> "1000000". Separators that are not between groups of three stay.
std::string WithoutGroups(std::string digits) {
  for (size_t end = digits.size(); end > 4 && std::string_view(",_' ").contains(digits[end - 4]); end -= 4)
    digits.erase(end - 4, 1);
  return digits;
}

// The power of ten that follows a count.
std::optional<size_t> ZerosOf(const std::string& suffix) {
  constexpr std::pair<std::string_view, size_t> kSuffixes[] = {{"", 0},        {"k", 3}, {"thousand", 3}, {"m", 6},
                                                               {"million", 6}, {"g", 9}, {"billion", 9}};
  for (const auto& [name, zeros] : kSuffixes) {
    if (suffix == name) return zeros;
  }
  if (suffix.starts_with('e')) return WholeNumber<uint8_t>(suffix.substr(1));
  return std::nullopt;
}

// "an hour" -> "1 hour".
std::string WithNumber(const std::string& text) {
  for (const std::string_view one : {"a ", "an ", "one "}) {
    if (Folded(text).starts_with(one)) return "1 " + Trimmed(text).substr(one.size());
  }
  return Trimmed(text);
}

// The nanoseconds in "14:30:05.25".
int64_t FractionOf(const std::string& text) {
  const size_t colon = text.find(':');
  if (colon == text.npos || colon + 7 >= text.size() || text[colon + 3] != ':' || text[colon + 6] != '.') return 0;
  std::string digits = text.substr(colon + 7);
  digits = digits.substr(0, digits.find_first_not_of(kDigits));
  digits.resize(9, '0');
  return WholeNumber<int64_t>(digits).value_or(0);
}

// "Sun Dec 27 14:30:00 CET 2026", as date(1) prints it -> "Dec 27 2026 14:30:00 CET".
std::string WithYearFirst(const std::string& text) {
  std::istringstream words(text);
  std::string weekday, month, day, time, zone, year, more;
  if (!(words >> weekday >> month >> day >> time >> zone >> year) || words >> more || !time.contains(':') ||
      !IsBareNumber(year))
    return text;
  return fmt::format("{} {} {} {} {}", month, day, year, time, zone);
}

// "friday 14:30" -> "2026-12-25 14:30": the last such day before today.
std::string WithDateOfWeekday(const std::string& text, int64_t now_ns) {
  const std::string rest = Trimmed(text).substr(Folded(text).starts_with("last ") ? 5 : 0);
  std::tm named{}, day{};
  const char* time = strptime(rest.c_str(), "%A", &named);
  if (!time || (*time && *time != ' ')) return text;
  const std::time_t now = now_ns / kNsPerSecond;
  localtime_r(&now, &day);
  day.tm_mday -= (day.tm_wday - named.tm_wday + 6) % 7 + 1;
  timegm(&day);  // into the month before, if need be
  return fmt::format("{}-{}-{}{}", day.tm_year + 1900, day.tm_mon + 1, day.tm_mday, time);
}

// Seconds since 1970.
Result<int64_t> ParseTimeOnCalendar(const std::string& typed, int64_t now_ns) {
  if (typed.starts_with('@')) {
    if (const auto seconds = WholeNumber<int64_t>(typed.substr(1))) return *seconds;
  }
  const std::string text = WithDateOfWeekday(WithYearFirst(typed), now_ns);
  Result<int64_t> seconds = ParseDateAndTime(text, now_ns);
  if (!seconds && text.find_first_of(kDigits) != text.npos && (text.contains(':') || Folded(text).ends_with('m')))
    seconds = ParseDateAndTime("today " + text, now_ns);
  if (seconds || !text.contains(' ')) return seconds;
  // Names of zones are ambiguous, so only this machine's counts.
  const size_t blank = text.rfind(' ');
  TRY_ASSIGN(const std::time_t local, ParseDateAndTime(text.substr(0, blank), now_ns));
  std::tm there{};
  if (localtime_r(&local, &there) && text.substr(blank + 1) == there.tm_zone) return local;
  return seconds;
}

}  // namespace

Result<uint64_t> ParseSizeLimit(const std::string& text) {
  if (IsUnlimited(text)) return kNoLimit;
  if (IsBareNumber(text) && text.contains('.')) return Mistyped(text, "needs a unit, as in 1.5GB or 1.5TB");
  if (Trimmed(text).starts_with('-')) return Mistyped(text, "is negative: for no limit, write unlimited");
  return ParseSize(Trimmed(text));
}

Result<uint64_t> ParseCountLimit(const std::string& text) {
  if (IsUnlimited(text)) return kNoLimit;
  const auto wrong = Mistyped(text, "is not a count: write 50000, 1,000,000, 1.5M or unlimited");
  const std::string lower = Folded(text);
  const size_t end = lower.find_first_not_of("0123456789.,_' ");
  const std::string number = Trimmed(lower.substr(0, end));
  const std::optional<size_t> zeros = ZerosOf(end == lower.npos ? "" : lower.substr(end));
  const size_t point = number.find('.');
  const std::string whole = number.substr(0, point);
  std::string fraction = point == number.npos ? "" : number.substr(point + 1);
  if (!zeros || whole.empty() || fraction.size() > *zeros) return wrong;
  fraction.resize(*zeros, '0');
  // Before a suffix, as in "1,500k", a comma may be meant as a decimal sign.
  const std::string digits = (*zeros ? whole : WithoutGroups(whole)) + fraction;
  if (digits.find_first_not_of(kDigits) != digits.npos) return wrong;
  const std::optional<int64_t> count = WholeNumber<int64_t>(digits);
  if (!count) return Mistyped(text, "is too large: for no limit, write unlimited");
  return static_cast<uint64_t>(*count);
}

Result<std::chrono::seconds> ParsePeriod(const std::string& text) {
  constexpr std::pair<std::string_view, const char*> kWords[] = {
      {"minute", "1m"}, {"hour", "1h"},   {"hourly", "1h"},   {"day", "1d"},  {"daily", "1d"}, {"week", "1w"},
      {"weekly", "1w"}, {"month", "1mo"}, {"monthly", "1mo"}, {"year", "1y"}, {"yearly", "1y"}};
  std::string spelled = WithNumber(text);
  for (const auto& [word, meaning] : kWords) {
    if (Folded(text) == word) spelled = meaning;
  }
  if (Folded(text) == "forever" || IsUnlimited(text)) return Mistyped(text, "is too long: the most is 100y");
  const Result<Duration> parsed = ParseDuration(spelled);
  if (!parsed) return Mistyped(text, "is not a duration: write 15m, 1.5h, 7d, 2w, 6mo or 1y");
  const Duration exact = *parsed;
  if (exact != Duration::zero() && IsBareNumber(text))
    return Mistyped(text,
                    fmt::format("needs a unit: write {0}d for days, {0}h for hours or {0}m for minutes", spelled));
  if (exact < 1s) return Mistyped(text, "is too short: the least is 1s");
  if (exact > kLongestPeriod) return Mistyped(text, "is too long: the most is 100 years");
  return std::chrono::round<std::chrono::seconds>(exact);
}

std::string FormatPeriod(std::chrono::seconds period) {
  constexpr std::pair<int64_t, char> kParts[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
  std::string text;
  int64_t rest = period.count();
  for (const auto& [seconds, letter] : kParts) {
    if (rest >= seconds) text += fmt::format("{}{}", rest / seconds, letter);
    rest %= seconds;
  }
  return text.empty() ? "0s" : text;
}

Result<int64_t> ParseSince(const std::string& text, int64_t now_ns) {
  const auto out_of_range = Mistyped(text, "is not between the years 1970 and 2262");
  if (Folded(text) == "now") return now_ns;
  std::string span = WithNumber(text);
  if (Folded(span).ends_with(" ago")) span.resize(span.size() - 4);
  if (const Result<Duration> ago = ParseDuration(span)) {
    if (IsBareNumber(span)) return Mistyped(text, "needs a unit, as in 2h; or write a time, as in 14:30");
    if (ago->count() > now_ns) return out_of_range;
    return now_ns - ago->count();
  }
  if (span.starts_with('-') || span.starts_with('+')) return Mistyped(text, "has a sign: write 2h or '2 hours ago'");
  const Result<int64_t> seconds = ParseTimeOnCalendar(text, now_ns);
  if (!seconds) return Mistyped(text, "is not a time: write '2 hours ago', yesterday, 14:30 or '2026-12-27 14:30'");
  if (*seconds < 0 || *seconds >= INT64_MAX / kNsPerSecond) return out_of_range;
  return *seconds * kNsPerSecond + FractionOf(text);
}

Result<uint32_t> ParseUser(const std::string& text) {
  const std::optional<uint32_t> number = WholeNumber<uint32_t>(text.substr(text.starts_with('+') ? 1 : 0));
  const passwd* named = getpwnam(text.c_str());
  if (named && number && *number != named->pw_uid)
    return Mistyped(text, fmt::format("is one user's number and another's name: write +{} or {}", text, named->pw_uid));
  if (named) return named->pw_uid;
  if (!number || *number == UINT32_MAX) return Mistyped(text, "is no user that this machine knows: write the number");
  return *number;
}

}  // namespace shoal::cli
