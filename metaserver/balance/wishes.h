// Wishes: what the storage policies mean for the planner.
#pragma once

#include <map>
#include <string>

#include "metaserver/balance/planner.h"
#include "metaserver/placement/part_placement.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// A copy of the storage policies and server locations, from which the planner's thread works out where each chunk
// should be stored.
struct Wishes {
  PolicyTable policies;
  PartSites sites;
  std::map<std::string, ClassIndex> classes;  // the storage classes that some server has, by label
  int64_t now_ns = 0;

  // Returns the placement that the chunk's policy asks for. `length` is the chunk's length according to its file's
  // size, used if the record has no block count.
  ChunkWish Of(const pb::ChunkRecord& chunk, uint64_t length) const;
};

}  // namespace shoal::meta
