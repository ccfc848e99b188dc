// How a client replays what the metaserver has lost in a power cut.
#pragma once

#include <memory>

#include "client/session/unsynced.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Sends, in their order, the changes between the two transactions that `opened` names (HAND_IN). Nothing else may be
// sent on the connection before this ends. After an error, which is the connection's or the metaserver's, `unsynced`
// still has them all for the next try.
Task<Status> HandIn(std::shared_ptr<Connection> connection, const pb::OpenSessionResponse* opened, Unsynced* unsynced);

}  // namespace shoal::client
