// Reading small hand-edited text files, such as settings and keys, whichever editor saved them.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace shoal {

// Returns a file's `bytes` without a byte-order mark and with Unix line ends. Fails with kInvalidArgument for UTF-16,
// binary data and old Mac line ends; the message names `path`, the cause, and how to save the file.
Result<std::string> SavedText(std::string_view bytes, const std::string& path);

// Returns `text` without white space at both ends. That includes no-break spaces, which come from web pages and word
// processors.
std::string_view TrimSpace(std::string_view text);

}  // namespace shoal
