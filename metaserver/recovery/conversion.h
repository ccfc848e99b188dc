// Conversion: what is asked of Recovery::Convert.
#pragma once

#include <vector>

#include "common/base/ids.h"
#include "common/erasure/shape.h"

namespace shoal::meta {

// A change of a chunk's form that nobody waits for: coding, recoding or thawing. A plain value.
struct Conversion {
  ChunkId chunk;
  // What the asker saw in the record. The conversion is refused if one of them changes.
  uint32_t version = 0, policy = 0, copies = 0;
  Shape shape;                        // the new one
  std::vector<ServerId> targets;      // of parts 1 to k+m, or of the replicas; all must succeed
  uint64_t max_bytes_per_second = 0;  // of each target; 0: no limit
  bool use_reserve = false;
};

}  // namespace shoal::meta
