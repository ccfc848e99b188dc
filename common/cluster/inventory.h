// Digests with which a chunkserver's replicas are compared with the metaserver's records. Only where the digests differ
// are the replicas compared one by one (CompareReplicasRequest).
#pragma once

#include <cstdint>

#include "common/base/ids.h"

namespace shoal {

// Returns the hash that a replica adds to the digest of its range of chunk ids. It is part of the wire format.
uint64_t ReplicaDigest(ChunkId chunk, ChunkVersion version, InstanceId instance);

}  // namespace shoal
