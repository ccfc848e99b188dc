// Decides whether a metaserver may be forced to become the primary without etcd's majority (`shoal meta standby
// force`).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::meta::standby {

// One metaserver's answer to a request for its standby status.
struct MemberView {
  Address address;
  pb::StandbyStatusResponse status;
  const pb::MemberStatus& self() const;  // its own entry in status.members(); empty if there is none
};

// Why forcing a metaserver to become primary is refused, and what the operator should do instead (`next`).
struct Objection {
  Error error;
  std::string next;
};

// Returns an objection if forcing `chosen` to become primary could lose acknowledged changes or leave two primaries.
// `views`: all metaservers that answered, including `chosen`. `others_are_gone`: the operator vouches that the others
// are switched off.
std::optional<Objection> ObjectionToForce(const MemberView& chosen, const std::vector<MemberView>& views,
                                          bool others_are_gone);

}  // namespace shoal::meta::standby
