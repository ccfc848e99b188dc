// Conversion: the arguments of Recovery::Convert.
#pragma once

#include <vector>

#include "common/base/ids.h"
#include "common/erasure/shape.h"

namespace shoal::meta {

// A request to convert a chunk in the background: from replicas to erasure-coded parts, to other parts, or to replicas.
struct Conversion {
  ChunkId chunk;
  // The values that the caller read from the chunk's record. The conversion is refused if one of them has changed.
  uint32_t version = 0, policy = 0, copies = 0;
  Shape shape;                        // the new erasure code (k+m); empty to convert to replicas
  std::vector<ServerId> targets;      // servers for parts 1 to k+m, or for the replicas; all must succeed
  uint64_t max_bytes_per_second = 0;  // rate limit for each target server; 0: none
  bool use_reserve = false;
};

}  // namespace shoal::meta
