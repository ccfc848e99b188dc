#include "tools/cli/areas/typed.h"

#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>

#include <optional>
#include <utility>

#include "common/base/limits.h"
#include "common/daemon/config.h"
#include "tools/cli/words.h"

namespace shoal::cli {
namespace {

constexpr std::chrono::days kLongestPeriod(36'500);

bool IsUnlimited(const std::string& text) { return Folded(text) == "unlimited" || Folded(text) == "none"; }

// "1,000,000" -> "1000000". Separators that are not between groups of three stay.
std::string WithoutGroups(std::string digits) {
  for (size_t end = digits.size(); end > 4 && std::string_view(",_' ").contains(digits[end - 4]); end -= 4)
    digits.erase(end - 4, 1);
  return digits;
}

// Returns the number of zeros that a count's suffix stands for, such as 3 for "k" or "e3". Returns nullopt for an
// unknown suffix.
std::optional<size_t> ZerosOf(const std::string& suffix) {
  constexpr std::pair<std::string_view, size_t> kSuffixes[] = {{"", 0},        {"k", 3}, {"thousand", 3}, {"m", 6},
                                                               {"million", 6}, {"g", 9}, {"billion", 9}};
  for (const auto& [name, zeros] : kSuffixes) {
    if (suffix == name) return zeros;
  }
  if (suffix.starts_with('e')) return WholeNumber<uint8_t>(suffix.substr(1));
  return std::nullopt;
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
  // Thousands separators are accepted only without a suffix. In "1,500k" the comma may be meant as a decimal point.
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

// Returns the uid or gid that `text` means, and refuses ambiguous text. `named` is the id of the user or group whose
// name is `text`, if there is one.
static Result<uint32_t> ParseOwner(const std::string& text, const char* kind, std::optional<uint32_t> named) {
  const std::optional<uint32_t> number = WholeNumber<uint32_t>(text.substr(text.starts_with('+') ? 1 : 0));
  if (named && number && *number != *named)
    return Mistyped(text, fmt::format("is one {}'s number and another's name: write +{} or {}", kind, text, *named));
  if (named) return *named;
  if (!number || *number == UINT32_MAX)
    return Mistyped(text, fmt::format("is no {} that this machine knows: write the number", kind));
  return *number;
}

Result<uint32_t> ParseUser(const std::string& text) {
  const passwd* named = getpwnam(text.c_str());
  return ParseOwner(text, "user", named ? std::optional(named->pw_uid) : std::nullopt);
}

Result<uint32_t> ParseGroup(const std::string& text) {
  const group* named = getgrnam(text.c_str());
  return ParseOwner(text, "group", named ? std::optional(named->gr_gid) : std::nullopt);
}

std::string GroupName(uint32_t gid) {
  const group* named = getgrgid(gid);
  return named ? named->gr_name : std::to_string(gid);
}

}  // namespace shoal::cli
