// How a chunkserver sums up its replicas, and the metaserver its records of them: only where the sums differ do they
// compare replica by replica (CompareReplicasRequest).
#pragma once

#include <cstdint>

#include "common/base/ids.h"

namespace shoal {

// Older programs compare buckets instead of ranges (InventoryDigestRequest).
inline constexpr uint32_t kInventoryBuckets = 256;
inline uint32_t InventoryBucket(ChunkId chunk) { return chunk.value % kInventoryBuckets; }

// What a replica adds to the digest of its range or bucket. Servers of different versions compare them: it never
// changes.
uint64_t ReplicaDigest(ChunkId chunk, ChunkVersion version, InstanceId instance);

}  // namespace shoal
