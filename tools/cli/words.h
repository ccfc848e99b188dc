// String helpers shared by the command-line parsers.
#pragma once

#include <cctype>
#include <charconv>
#include <optional>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

inline constexpr const char* kDigits = "0123456789";

inline std::unexpected<Error> Mistyped(const std::string& text, const std::string& why) {
  return Fail(ErrorCode::kInvalidArgument, "'" + text + "' " + why);
}

inline std::string Trimmed(const std::string& text) {
  const size_t first = text.find_first_not_of(' ');
  return first == text.npos ? "" : text.substr(first, text.find_last_not_of(' ') + 1 - first);
}

inline std::string Folded(const std::string& text) {
  std::string lower = Trimmed(text);
  for (char& c : lower) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return lower;
}

inline bool IsBareNumber(const std::string& text) {
  return text.find_first_of(kDigits) != text.npos && text.find_first_not_of("0123456789. ") == text.npos;
}

// Parses `text` as an integer. Returns nullopt unless all of it is a number that fits in T.
template <typename T>
std::optional<T> WholeNumber(std::string_view text, int base = 10) {
  T number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

// Trims `text`, and replaces a leading "a", "an" or "one" with "1": "an hour" becomes "1 hour".
inline std::string WithNumber(const std::string& text) {
  for (const std::string_view one : {"a ", "an ", "one "}) {
    if (Folded(text).starts_with(one)) return "1 " + Trimmed(text).substr(one.size());
  }
  return Trimmed(text);
}

}  // namespace shoal::cli
