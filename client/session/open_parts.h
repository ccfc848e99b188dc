// How a client tells more open files, locks and leases than one OPEN_SESSION has room for.
#pragma once

#include <memory>

#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Afterwards `request` fits into a message: if it did not, its lists were sent ahead in parts. An older metaserver
// knows no parts, and is told of as many open files as there is room for. Errors: the connection's; kTooLarge when the
// metaserver can't be told of all locks.
Task<Status> SendListsAhead(std::shared_ptr<Connection> connection, pb::OpenSessionRequest* request);

}  // namespace shoal::client
