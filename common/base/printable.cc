#include "common/base/printable.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

namespace shoal {
namespace {

// Returns true for C0, DEL and C1 (U+0080 to U+009F, which some terminals treat as the start of an escape sequence).
bool IsControl(std::string_view character) {
  const auto first = static_cast<unsigned char>(character[0]);
  return first < 0x20 || first == 0x7f || (first == 0xc2 && static_cast<unsigned char>(character[1]) < 0xa0);
}

// Which characters are left unescaped: printable ones, those and newlines, or all valid UTF-8.
enum class Keep { kPrintable, kLines, kUtf8 };

std::string Escaped(std::string_view text, Keep keep) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    const std::string_view character = text.substr(0, std::max<size_t>(length, 1));
    const bool stays =
        keep == Keep::kUtf8 || (length > 0 && !IsControl(character)) || (keep == Keep::kLines && character == "\n");
    if (length > 0 && stays) {
      out += character;
    } else {
      for (char byte : character) out += fmt::format("\\x{:02x}", static_cast<unsigned char>(byte));
    }
    text.remove_prefix(character.size());
  }
  return out;
}

}  // namespace

// Follows table 3-7 of the Unicode standard: rejects overlong forms, surrogates, and anything above U+10FFFF.
size_t Utf8Length(std::string_view text) {
  if (text.empty()) return 0;
  auto at = [&](size_t i) { return static_cast<unsigned char>(text[i]); };
  const unsigned char lead = at(0);
  if (lead < 0x80) return 1;
  const size_t length = lead >= 0xc2 && lead < 0xe0   ? 2
                        : lead >= 0xe0 && lead < 0xf0 ? 3
                        : lead >= 0xf0 && lead < 0xf5 ? 4
                                                      : 0;
  if (length == 0 || text.size() < length) return 0;
  for (size_t i = 1; i < length; ++i) {
    if ((at(i) & 0xc0) != 0x80) return 0;
  }
  const bool wrong = (lead == 0xe0 && at(1) < 0xa0) || (lead == 0xed && at(1) >= 0xa0) ||
                     (lead == 0xf0 && at(1) < 0x90) || (lead == 0xf4 && at(1) >= 0x90);
  return wrong ? 0 : length;
}

bool IsUtf8(std::string_view text) {
  while (size_t length = Utf8Length(text)) text.remove_prefix(length);
  return text.empty();
}

std::string Printable(std::string_view text) { return Escaped(text, Keep::kPrintable); }
std::string PrintableLines(std::string_view text) { return Escaped(text, Keep::kLines); }
std::string AsUtf8(std::string_view text) { return Escaped(text, Keep::kUtf8); }

std::string Quoted(const std::string& word) {
  auto plain = [](unsigned char c) {
    return isalnum(c) || std::string_view("/._-+:,=@%").find(c) != std::string_view::npos;
  };
  // zsh expands =NAME to the path of a command, with some options also after ':' and '='. So such words need quotes.
  const bool expands = word.starts_with('=') || word.contains(":=") || word.contains("==");
  if (!word.empty() && !expands && std::ranges::all_of(word, plain)) return word;
  // Unprintable bytes need the $'...' quoting of bash and zsh, in which \xNN is understood.
  const bool escaped = Printable(word) != word;
  std::string text;
  for (char c : word) {
    if (c == '\'') text += escaped ? "\\'" : "'\\''";
    else if (c == '\\' && escaped) text += "\\\\";
    else text += c;
  }
  return escaped ? "$'" + Printable(text) + "'" : "'" + text + "'";
}

}  // namespace shoal
