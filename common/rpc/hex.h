// Secrets as hexadecimal digits.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace shoal {

inline std::string ToHex(std::string_view bytes) {
  std::string digits;
  for (unsigned char byte : bytes) {
    digits += "0123456789abcdef"[byte >> 4];
    digits += "0123456789abcdef"[byte & 15];
  }
  return digits;
}

// Decodes pairs of hexadecimal digits, upper or lower case. Returns nullopt for any other input.
inline std::optional<std::string> FromHex(std::string_view digits) {
  const auto value = [](char c) {
    if (c >= '0' && c <= '9') return c - '0';
    c = static_cast<char>(c | 32);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
  };
  if (digits.size() % 2 != 0) return std::nullopt;
  std::string bytes(digits.size() / 2, '\0');
  for (size_t i = 0; i < bytes.size(); ++i) {
    const int high = value(digits[2 * i]), low = value(digits[2 * i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    bytes[i] = static_cast<char>(high << 4 | low);
  }
  return bytes;
}

// Decodes exactly 64 hexadecimal digits into `into`. Returns false for any other input.
inline bool ParseHex(std::string_view digits, std::array<uint8_t, 32>& into) {
  const std::optional<std::string> bytes = digits.size() == 2 * into.size() ? FromHex(digits) : std::nullopt;
  if (bytes) std::copy(bytes->begin(), bytes->end(), into.begin());
  return bytes.has_value();
}

}  // namespace shoal
