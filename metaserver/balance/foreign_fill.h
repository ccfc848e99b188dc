// How much of each chunkserver's used disk space holds data other than its replicas.
#pragma once

#include <algorithm>
#include <map>

#include "metaserver/registry/registry.h"

namespace shoal {

// Returns, for every server, the used bytes that are not its replicas. The value is 0 for servers that share a file
// system: moves between them don't change how full it is, so they are compared by their replicas alone.
inline std::map<ServerId, uint64_t> ForeignFill(const ServerRegistry& registry) {
  std::map<ServerId, uint64_t> foreign;
  for (const auto& [id, entry] : registry.all()) {
    const SpaceSum kept = entry.kept_space();
    foreign[id] = entry.sums.shared.empty() ? kept.filled - std::min(kept.filled, kept.used) : 0;
  }
  return foreign;
}

}  // namespace shoal
