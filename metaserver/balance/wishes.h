// Wishes: what the storage policies mean for the planner.
#pragma once

#include <map>
#include <string>

#include "metaserver/balance/planner.h"
#include "metaserver/placement/part_placement.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// The policies and servers at one moment. Pure, and a plain value: the planner's thread works on it.
struct Wishes {
  PolicyTable policies;
  PartSites sites;
  std::map<std::string, ClassIndex> classes;  // that servers have
  int64_t now_ns = 0;

  // `length`: by its file's size, for a record that does not count its blocks.
  ChunkWish Of(const pb::ChunkRecord& chunk, uint64_t length) const;
};

}  // namespace shoal::meta
