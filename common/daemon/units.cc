// Sizes, rates and durations as people write them; the nearest known word.
#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <span>

#include "common/daemon/config.h"

namespace shoal {
namespace {

struct Unit {
  std::string_view names;  // in lower case, each between blanks
  double factor;
};

constexpr Unit kSizeUnits[] = {{" b byte bytes ", 1},
                               {" k kb ki kib kilobyte kilobytes ", 0x1p10},
                               {" m mb mi mib megabyte megabytes ", 0x1p20},
                               {" g gb gi gib gigabyte gigabytes ", 0x1p30},
                               {" t tb ti tib terabyte terabytes ", 0x1p40},
                               {" p pb pi pib petabyte petabytes ", 0x1p50}};
constexpr double kDayNs = 86400e9;
constexpr Unit kTimeUnits[] = {{" us ", 1e3},
                               {" ms ", 1e6},
                               {" s sec secs second seconds ", 1e9},
                               {" m min mins minute minutes ", 60e9},
                               {" h hr hrs hour hours ", 3600e9},
                               {" d day days ", kDayNs},
                               {" w wk wks week weeks ", 7 * kDayNs},
                               {" mo month months ", 30 * kDayNs},
                               {" y yr yrs year years ", 365 * kDayNs}};

// A number, perhaps with a fraction, and the letters behind it.
struct Quantity {
  double number = 0;
  std::string unit;
};

std::optional<Quantity> TakeQuantity(std::string_view& text) {
  Quantity taken;
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), taken.number, std::chars_format::fixed);
  if (error != std::errc() || !std::isfinite(taken.number) || taken.number < 0) return std::nullopt;
  text.remove_prefix(end - text.data());
  while (text.starts_with(' ')) text.remove_prefix(1);
  for (; !text.empty() && std::isalpha(static_cast<unsigned char>(text[0])); text.remove_prefix(1))
    taken.unit += text[0];
  while (text.starts_with(' ')) text.remove_prefix(1);
  return taken;
}

// 0: there is no such unit.
double FactorOf(std::string unit, std::span<const Unit> units) {
  for (char& c : unit) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  const auto found =
      std::ranges::find_if(units, [&](const Unit& known) { return known.names.contains(" " + unit + " "); });
  return found == units.end() ? 0 : found->factor;
}

// "1,000,000" -> "1000000". A single comma may be meant as a decimal sign, and stays.
std::string WithoutThousands(std::string_view text) {
  std::string plain(text);
  size_t end = std::min(plain.find_first_not_of("0123456789,"), plain.size());
  for (; end > 4 && plain[end - 4] == ','; end -= 4) plain.erase(end - 4, 1);
  return plain.size() + 1 == text.size() ? std::string(text) : plain;
}

std::optional<double> ParseBytes(std::string_view text) {
  const std::string plain = WithoutThousands(text);
  std::string_view rest = plain;
  const std::optional<Quantity> size = TakeQuantity(rest);
  if (!size || !rest.empty()) return std::nullopt;
  const double factor = size->unit.empty() ? 1 : FactorOf(size->unit, kSizeUnits);
  if (factor == 0 || size->number * factor >= 0x1p63) return std::nullopt;
  return size->number * factor;
}

// A bare number of seconds, or parts with ever smaller units.
std::optional<double> ParseNanoseconds(std::string_view text) {
  double sum = 0, previous = HUGE_VAL;
  do {
    const std::optional<Quantity> part = TakeQuantity(text);
    if (!part || part->unit == "M") return std::nullopt;  // minutes or months
    const bool bare = part->unit.empty() && text.empty() && previous == HUGE_VAL;
    const double factor = bare ? 1e9 : FactorOf(part->unit, kTimeUnits);
    if (factor == 0 || factor >= previous) return std::nullopt;
    sum += part->number * factor;
    previous = factor;
  } while (!text.empty());
  return sum < 0x1p63 ? std::optional(sum) : std::nullopt;
}

// The end of an error about a number with a comma in it.
std::string Spelling(std::string_view text) {
  if (std::ranges::count(text, ',') != 1) return "";
  const std::string_view before = text.substr(0, text.find(',')), after = text.substr(before.size() + 1);
  if (std::min(after.find_first_not_of("0123456789"), after.size()) == 3)
    return fmt::format(" (without the comma: {0}{1} or {0}.{1})", before, after);
  return fmt::format(" (the decimal sign is a point: {}.{})", before, after);
}

}  // namespace

size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  for (size_t j = 0; j <= b.size(); ++j) row[j] = j;
  for (size_t i = 1; i <= a.size(); ++i) {
    size_t diagonal = row[0];
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      size_t above = row[j];
      row[j] = std::min({above + 1, row[j - 1] + 1, diagonal + (a[i - 1] == b[j - 1] ? 0 : 1)});
      diagonal = above;
    }
  }
  return row[b.size()];
}

Result<uint64_t> ParseSize(std::string_view text) {
  auto value = ParseBytes(text);
  if (!value) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is not a size: write 4096, 512KiB, 64MiB, 1.5GiB or 2TiB{}", text, Spelling(text)));
  }
  return static_cast<uint64_t>(*value);
}

Result<uint64_t> ParseRate(std::string_view text) {
  std::string_view size = text;
  if (size.ends_with("/s")) size.remove_suffix(2);
  auto value = ParseBytes(size);
  if (!value) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is not a rate: write 10MiB/s or 1GiB/s{}", text, Spelling(text)));
  }
  return static_cast<uint64_t>(*value);
}

Result<Duration> ParseDuration(std::string_view text) {
  auto value = ParseNanoseconds(text);
  if (!value) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is not a duration: write 250ms, 10s, 5m, 2h or 1d{}", text, Spelling(text)));
  }
  return Duration(static_cast<int64_t>(*value));
}

std::string FormatSize(uint64_t bytes) {
  static constexpr const char* kNames[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  double value = static_cast<double>(bytes);
  int unit = 0;
  while (value >= 1023.95 && unit < 6) {
    value /= 1024;
    ++unit;
  }
  if (unit == 0) return fmt::format("{} B", bytes);
  return fmt::format("{:.1f} {}", value, kNames[unit]);
}

std::string FormatDuration(Duration value) {
  int64_t ms = std::chrono::duration_cast<std::chrono::milliseconds>(value).count();
  if (ms < 1000) return fmt::format("{}ms", ms);
  int64_t s = ms / 1000;
  if (s < 60) return ms % 1000 && s < 10 ? fmt::format("{}.{}s", s, ms % 1000 / 100) : fmt::format("{}s", s);
  if (s < 3600) return s % 60 ? fmt::format("{}m{}s", s / 60, s % 60) : fmt::format("{}m", s / 60);
  if (s < 86400) return s % 3600 / 60 ? fmt::format("{}h{}m", s / 3600, s % 3600 / 60) : fmt::format("{}h", s / 3600);
  return s % 86400 / 3600 ? fmt::format("{}d{}h", s / 86400, s % 86400 / 3600) : fmt::format("{}d", s / 86400);
}

std::optional<std::string> Nearest(std::string_view word, const std::vector<std::string>& known) {
  const std::string* best = nullptr;
  size_t best_distance = SIZE_MAX;
  for (const std::string& candidate : known) {
    size_t distance = EditDistance(word, candidate);
    // "capac" means capacity: a beginning is as near as one wrong letter.
    if (word.size() >= 3 && candidate.starts_with(word)) distance = std::min<size_t>(distance, 1);
    if (distance < best_distance) {
      best_distance = distance;
      best = &candidate;
    }
  }
  if (!best || best_distance > std::max<size_t>(2, word.size() / 3)) return std::nullopt;
  return *best;
}

}  // namespace shoal
