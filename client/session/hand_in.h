// How a client replays what the metaserver has lost in a power cut.
#pragma once

#include <memory>

#include "client/session/unsynced.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Resends, in order, the changes in `unsynced` that the metaserver lost in a power cut: those with transaction numbers
// between hand_in_above and hand_in_below of `opened`. Nothing else may be sent on the connection until this finishes.
// After an error, `unsynced` still holds all the changes for the next attempt.
Task<Status> HandIn(std::shared_ptr<Connection> connection, const pb::OpenSessionResponse* opened, Unsynced* unsynced);

}  // namespace shoal::client
