// Answers COMPARE_REPLICAS, with which the metaserver compares its records with a chunkserver's replicas.
#pragma once

#include <vector>

#include "common/base/function_ref.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/control.pb.h"

namespace shoal {

// Returns `max` replicas in ascending chunk order, starting at chunk `from`, plus any further replicas of the last
// chunk. Fewer than `max` means that there are no more.
using ListReplicas = FunctionRef<std::vector<pb::ReplicaReport>(ChunkId from, size_t max)>;

// Compares the digest of each requested range of chunk ids with the local replicas, and lists the replicas of ranges
// that differ or have a bad one. Stops early if the list gets too long; the response's `last` says where. Blocks while
// `list` runs; any thread may call it. Fails with kInvalidArgument if the ranges are missing or not ascending.
Result<pb::CompareReplicasResponse> CompareReplicas(const pb::CompareReplicasRequest& request, ListReplicas list);

}  // namespace shoal
