// Digests with which a chunkserver's replicas are compared with the metaserver's records. Only where the digests differ
// are the replicas compared one by one (CompareReplicasRequest).
#pragma once

#include <cstdint>

#include "common/base/ids.h"

namespace shoal {

// Older versions compare digests of this many buckets of chunk ids instead of ranges (InventoryDigestRequest).
inline constexpr uint32_t kInventoryBuckets = 256;
inline uint32_t InventoryBucket(ChunkId chunk) { return chunk.value % kInventoryBuckets; }

// Returns the hash that a replica adds to the digest of its range or bucket of chunk ids. Servers of different releases
// compare these digests, so the function must never change.
uint64_t ReplicaDigest(ChunkId chunk, ChunkVersion version, InstanceId instance);

}  // namespace shoal
