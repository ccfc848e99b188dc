// Small text files as people's editors save them: settings, keys.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace shoal {

// The lines of a file's `bytes`, each with a newline at its end where it had one: without a byte-order mark, and with
// Unix line ends. What is no UTF-8 text (UTF-16, binary data, old Mac line ends) is kInvalidArgument: the message names
// `path`, the cause, and how to save it.
Result<std::string> SavedText(std::string_view bytes, const std::string& path);

// Without the white space at both ends. No-break spaces, which web pages and word processors put there, count as such.
std::string_view TrimSpace(std::string_view text);

}  // namespace shoal
