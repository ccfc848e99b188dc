// Whether a member may be forced to become the primary without etcd's majority (`shoal meta standby force`).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::meta::standby {

// One metaserver's answer. A plain value.
struct MemberView {
  Address address;
  pb::StandbyStatusResponse status;
  const pb::MemberStatus& self() const;  // if it has members
};

// Why forcing is refused, and what the operator should do instead. A plain value.
struct Objection {
  Error error;
  std::string next;
};

// Objects if forcing `chosen` could lose acknowledged changes or leave two primaries. `views`: all members that answer,
// including `chosen`. `others_are_gone`: the operator vouches that the others are switched off.
std::optional<Objection> ObjectionToForce(const MemberView& chosen, const std::vector<MemberView>& views,
                                          bool others_are_gone);

}  // namespace shoal::meta::standby
