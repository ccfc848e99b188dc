// What a client claims in OPEN_SESSION outside the root of its key.
#pragma once

#include "common/base/ids.h"
#include "common/base/task.h"
#include "common/proto/meta.pb.h"

namespace shoal::meta {

class Driver;
class HandIn;
class Leases;
class LockOps;
class Sessions;

// Where claims take effect. A plain value.
struct ClaimTables {
  Driver& driver;
  HandIn& hand_in;
  Sessions& sessions;
  Leases& leases;
  LockOps& locks;
};

// Takes such opens, leases and locks away again. They permit nothing, but would hold a neighbour up. They can't be
// refused at once: after a power cut the client's own files may be missing until it has handed them in.
// For Driver::Spawn.
Task<void> DropForeignClaims(ClaimTables tables, SessionId id, pb::OpenSessionRequest claims);

}  // namespace shoal::meta
