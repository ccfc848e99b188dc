// Paths on the command line: shoal:/a/b in the configured cluster, shoal://HOST[:PORT]/a/b in another, or local ones.
#pragma once

#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// What a path on the command line names. A plain value.
struct Place {
  bool remote = false;
  std::string cluster;  // HOST[:PORT], if it was given
  std::string path;     // of a cluster: from its root, with the first "/"; else as it was written
};

// kInvalidArgument with the right way to write it.
Result<Place> ParsePlace(const std::string& text);

}  // namespace shoal::cli
