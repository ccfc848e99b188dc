// Drops the opens, leases and locks that a client claims in OPEN_SESSION outside the root directory of its key.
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

// The components that hold a session's opens, leases and locks, or are needed to drop them.
struct ClaimTables {
  Driver& driver;
  HandIn& hand_in;
  Sessions& sessions;
  Leases& leases;
  LockOps& locks;
};

// Drops the opens, leases and locks in `claims` that are outside the root directory of the session's key. They grant no
// access, but would block other clients. They can't be refused in OPEN_SESSION itself: after a power cut the client's
// own files may be missing until it has replayed their creation. Run it with Driver::Spawn.
Task<void> DropForeignClaims(ClaimTables tables, SessionId id, pb::OpenSessionRequest claims);

}  // namespace shoal::meta
