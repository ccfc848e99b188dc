// The commands `shoal clients`, `locks` and `evict`, and their shared helpers.
#pragma once

#include <vector>

#include "common/proto/clients.pb.h"
#include "tools/cli/meta/connection.h"

namespace shoal::cli {

int RunClients(const Arguments& arguments);
int RunLocks(const Arguments& arguments);
int RunEvict(const Arguments& arguments);

using ListedClient = pb::ListClientsResponse::Client;

// Returns all clients that have a session on the metaserver, ordered by session id.
Result<std::vector<ListedClient>> ListClients(MetaConnection& metaserver);
// Returns the clients that have lost their sessions, and still hold locks or open files.
Result<std::vector<ListedClient>> ListAbsentClients(MetaConnection& metaserver);
nlohmann::ordered_json ClientJson(const ListedClient& client);
Result<InodeId> InodeOf(MetaConnection& metaserver, const Target& target);
// Converts a failed metaserver request to a Failure with advice, such as to upgrade a metaserver that lacks the method.
Failure NotAnswered(const Error& error, const ClientSettings& settings);

}  // namespace shoal::cli
