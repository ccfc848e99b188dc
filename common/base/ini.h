// The configuration file: INI without sections.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace shoal {

// One `key = value` of a file; a plain value.
struct IniEntry {
  std::string key;  // in small letters
  std::string value;
  int line = 0;
  bool quoted = false;

  // The value of a setting that can't hold a `#`, such as a number or an address: without a comment behind it.
  std::string Plain() const;
};

// Parses `key = value` lines; `#` and `;` start comment lines; a value may stand in double quotes, where a
// backslash takes the next character as it is. Any other line is an error with "FILE:LINE". Reads at most 1 MiB.
// Byte-order marks, CRLF, no-break spaces around keys and values, and capitals in keys are read as if they weren't
// there (common/base/saved_text.h).
Result<std::vector<IniEntry>> ReadIni(const std::string& path);
Result<std::vector<IniEntry>> ParseIni(const std::string& text, const std::string& path);

// The file that a configuration file calls `name`: a relative one counts from the configuration's own directory. Once
// it counted from the current one, which is still taken where only that has the file.
std::string FileNamedIn(const std::string& config, const std::string& name);

// The items of a list in a value: between commas, without the blanks around them; empty ones don't count.
std::vector<std::string> SplitList(std::string_view text);

}  // namespace shoal
