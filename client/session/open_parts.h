// Sends lists of open files, locks and leases that are too long for one OPEN_SESSION message.
#pragma once

#include <memory>

#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Makes `request` fit into one message. If it is too large, sends its lists of open files, locks and leases ahead in
// several messages, and clears the lists. An older metaserver rejects such messages; then the list of open files is
// truncated instead. Fails with the connection's errors, or with kTooLarge if even the truncated request is too large.
Task<Status> SendListsAhead(std::shared_ptr<Connection> connection, pb::OpenSessionRequest* request);

}  // namespace shoal::client
