// Keeps the cluster key out of errors and logs, which more people read than its file.
#pragma once

#include <string>
#include <string_view>

namespace shoal {

// For errors that quote a line of a file: what may be a key (32 or more hexadecimal digits in a row) becomes "...".
std::string WithoutSecrets(std::string_view text);

}  // namespace shoal
