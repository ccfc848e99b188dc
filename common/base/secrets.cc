#include "common/base/secrets.h"

#include <algorithm>
#include <cctype>

namespace shoal {

std::string WithoutSecrets(std::string_view text) {
  constexpr int kShortest = 32;
  std::string shown;
  for (auto at = text.begin(); at != text.end();) {
    const auto end = std::find_if_not(at, text.end(), [](unsigned char c) { return std::isxdigit(c) != 0; });
    if (end - at >= kShortest) {
      shown += "...";
    } else {
      shown.append(at, end);
    }
    at = end;
    if (at != text.end()) shown += *at++;
  }
  return shown;
}

}  // namespace shoal
