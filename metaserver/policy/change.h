// Computes the storage policy that results from `shoal policy set`, and checks that the cluster can meet it. Pure.
#pragma once

#include "common/base/result.h"
#include "common/proto/policy.pb.h"
#include "metaserver/policy/fleet.h"

namespace shoal::meta {

// Returns `policy` with `change` applied, normalized so that equivalent policies are equal. Fails with kInvalidArgument
// if the change makes no sense on any cluster.
Result<pb::PolicyRecord> ChangePolicy(pb::PolicyRecord policy, const pb::PolicyChange& change);

// Checks that the cluster can meet `policy` for files with `copies` replicas. Each error message says what would work.
// kInvalidArgument: the erasure code is less safe than the replicas.
// kNotFound: a storage class does not exist.
// kNotEnoughServers: too few machines or racks.
Status CheckPolicyFits(const Fleet& fleet, const pb::PolicyRecord& policy, uint32_t copies);

}  // namespace shoal::meta
