// Parser for configuration files, which are INI files without sections.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace shoal {

// One `key = value` line of a configuration file.
struct IniEntry {
  std::string key;  // in lower case
  std::string value;
  int line = 0;
  bool quoted = false;

  // Returns the value without a trailing `# comment`. Use it for settings that can't contain `#`, such as numbers and
  // addresses. A quoted value is returned unchanged.
  std::string Plain() const;
};

// Parses the `key = value` lines of a file. Blank lines, and lines that start with `#` or `;`, are skipped. A value may
// be in double quotes, within which a backslash escapes the next character. Any other line is an error that names
// "FILE:LINE". ReadIni refuses files over 1 MiB. Byte-order marks, CRLF, and no-break spaces around keys and values are
// accepted (common/base/saved_text.h), and keys are case-insensitive.
Result<std::vector<IniEntry>> ReadIni(const std::string& path);
Result<std::vector<IniEntry>> ParseIni(const std::string& text, const std::string& path);

// Returns the path of the file `name`, which the configuration file `config` mentions. A relative name is taken
// relative to the directory of `config`.
std::string FileNamedIn(const std::string& config, const std::string& name);

// Splits a comma-separated list, trims white space from the items, and omits empty ones.
std::vector<std::string> SplitList(std::string_view text);

}  // namespace shoal
