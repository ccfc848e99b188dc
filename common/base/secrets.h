// Keeps the cluster key out of error messages and logs, which more people can read than the key file.
#pragma once

#include <string>
#include <string_view>

namespace shoal {

// Returns `text` with each possible key (32 or more hexadecimal digits in a row) replaced by "...". For errors that
// quote a line of a file.
std::string WithoutSecrets(std::string_view text);

}  // namespace shoal
