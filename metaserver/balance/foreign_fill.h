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
  std::map<std::pair<std::string, uint64_t>, ServerId> first_users;  // by machine and file system
  for (const auto& [id, entry] : registry.all()) {
    const SpaceSum kept = entry.kept_space();
    foreign[id] = kept.filled - std::min(kept.filled, kept.used);
    for (const DiskState& disk : entry.disks) {
      if (disk.failed) continue;
      const ServerId first = first_users.try_emplace({entry.machine, disk.file_system}, id).first->second;
      if (first != id) foreign[first] = foreign[id] = 0;
    }
  }
  return foreign;
}

}  // namespace shoal
