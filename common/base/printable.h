// Escaping for display of names, paths and other outside text, which may contain arbitrary bytes.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace shoal {

// Returns the length in bytes of the UTF-8 character at the start of `text`, or 0 if it is missing, invalid or
// incomplete.
size_t Utf8Length(std::string_view text);
bool IsUtf8(std::string_view text);

// Returns `text` as one line that is safe for a terminal, log or table: control characters and invalid UTF-8 become
// \xNN.
std::string Printable(std::string_view text);
// Escapes control characters and invalid UTF-8 as \xNN, but keeps newlines.
std::string PrintableLines(std::string_view text);

// Escapes only invalid UTF-8 as \xNN, for consumers that accept nothing but UTF-8.
std::string AsUtf8(std::string_view text);

// Returns `word` for use in a printed shell command, quoted if a shell would otherwise interpret it.
std::string Quoted(const std::string& word);

}  // namespace shoal
