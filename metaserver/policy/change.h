// What `shoal policy set` makes of a policy, and whether the cluster can meet that. Pure.
#pragma once

#include "common/base/result.h"
#include "common/proto/policy.pb.h"
#include "metaserver/policy/fleet.h"

namespace shoal::meta {

// Policies that mean the same come out equal. kInvalidArgument: the change makes no sense on any cluster.
Result<pb::PolicyRecord> ChangePolicy(pb::PolicyRecord policy, const pb::PolicyChange& change);

// For files with so many copies. Each error says what would work. kInvalidArgument: the code is less safe than they
// are. kNotFound: a class. kNotEnoughServers: too few machines or racks. kNotSupported: too few are upgraded.
Status CheckPolicyFits(const Fleet& fleet, const pb::PolicyRecord& policy, uint32_t copies);

}  // namespace shoal::meta
