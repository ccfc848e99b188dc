// Names, paths and other texts from outside are bytes: here they become something that people can read.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace shoal {

// Bytes of the UTF-8 character at the start of `text`; 0: there is none, or not a whole one.
size_t Utf8Length(std::string_view text);
bool IsUtf8(std::string_view text);

// One line that a terminal, a log and a table take as text: control characters and bytes that are not UTF-8 become
// \xNN.
std::string Printable(std::string_view text);
// The same for a text of several lines.
std::string PrintableLines(std::string_view text);

// The same text, but bytes that are not UTF-8 become \xNN: for who takes nothing else.
std::string AsUtf8(std::string_view text);

// A word of a command that is printed: quoted where a shell would not take it as it is.
std::string Quoted(const std::string& word);

}  // namespace shoal
