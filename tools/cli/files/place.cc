#include "tools/cli/files/place.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/limits.h"
#include "common/rpc/rpc.h"

namespace shoal::cli {

Result<Place> ParsePlace(const std::string& text) {
  constexpr std::string_view kScheme = "shoal:";
  Place place;
  place.remote = text.starts_with(kScheme);
  place.path = place.remote ? text.substr(kScheme.size()) : text;
  if (!place.remote) return place;
  if (place.path.starts_with("//") && !place.path.starts_with("///")) {
    const size_t slash = std::min(place.path.find('/', 2), place.path.size());
    place.cluster = place.path.substr(2, slash - 2);
    place.path.erase(0, slash);
    if (!place.cluster.empty()) {
      TRY(Address::Parse(place.cluster, kMetaPort));
    }
    if (place.path.empty()) place.path = "/";
  }
  if (!place.path.starts_with('/')) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is not a path: write shoal:/path/in/the/file/system", text));
  }
  return place;
}

}  // namespace shoal::cli
