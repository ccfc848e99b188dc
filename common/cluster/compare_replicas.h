// A chunkserver's half of the inventory: the answer to COMPARE_REPLICAS.
#pragma once

#include <vector>

#include "common/base/function_ref.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/control.pb.h"

namespace shoal {

// `max` replicas with chunk ids from `from` on, ascending, and the rest of the last chunk's. Fewer: there are no more.
using ListReplicas = FunctionRef<std::vector<pb::ReplicaReport>(ChunkId from, size_t max)>;

// Any thread; it takes as long as listing the ranges does. Errors: kInvalidArgument.
Result<pb::CompareReplicasResponse> CompareReplicas(const pb::CompareReplicasRequest& request, ListReplicas list);

}  // namespace shoal
