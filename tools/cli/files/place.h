// Paths on the command line: shoal:/a/b in the configured cluster, shoal://HOST[:PORT]/a/b in another, or local ones.
#pragma once

#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// A parsed path argument: either a path in a cluster (`remote`) or a local one.
struct Place {
  bool remote = false;
  std::string cluster;  // HOST[:PORT], if it was given
  std::string path;     // if remote, the absolute path in the cluster; otherwise the text as written
};

// Parses a path argument. Fails with kInvalidArgument and a message that shows the correct form.
Result<Place> ParsePlace(const std::string& text);

}  // namespace shoal::cli
