// How much of each server's fill is not its replicas.
#pragma once

#include <algorithm>
#include <map>

#include "metaserver/registry/registry.h"

namespace shoal {

// Bytes by server, for all of them. Zero for servers that share a file system: moves between those don't change how
// full it is, so they are compared by their replicas alone.
inline std::map<ServerId, uint64_t> ForeignFill(const ServerRegistry& registry) {
  std::map<ServerId, uint64_t> foreign;
  for (const auto& [id, entry] : registry.all()) {
    const SpaceSum kept = entry.kept_space();
    foreign[id] = entry.sums.shared.empty() ? kept.filled - std::min(kept.filled, kept.used) : 0;
  }
  return foreign;
}

}  // namespace shoal
