// Sends lists of open files, locks and leases that are too long for one OPEN_SESSION message.
#pragma once

#include <memory>

#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Makes `request` fit into one message. If it is too large, sends its lists of open files, locks and leases ahead in
// several messages, and clears the lists. Fails with the connection's errors, or with kTooLarge if the metaserver
// finds the lists too long even so.
Task<Status> SendListsAhead(std::shared_ptr<Connection> connection, pb::OpenSessionRequest* request);

}  // namespace shoal::client
