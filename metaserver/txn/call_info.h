// What a method that is a coroutine knows of its request.
#pragma once

#include <memory>

#include "common/rpc/rpc.h"

namespace shoal::meta {

// A plain value.
struct CallInfo {
  std::shared_ptr<Connection> connection;
  SteadyTime deadline;
};

// Whoever is at the other end runs on the metaserver's machine.
inline bool IsOnThisMachine(const Connection& connection) {
  return IsWithinOneMachine(connection.local_host(), connection.peer_host());
}

}  // namespace shoal::meta
