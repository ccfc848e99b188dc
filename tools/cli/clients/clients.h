// The commands about clients, and what they share.
#pragma once

#include <vector>

#include "common/proto/clients.pb.h"
#include "tools/cli/meta/connection.h"

namespace shoal::cli {

int RunClients(const Arguments& arguments);
int RunLocks(const Arguments& arguments);
int RunEvict(const Arguments& arguments);

using ListedClient = pb::ListClientsResponse::Client;

// All that have a session, the oldest first.
Result<std::vector<ListedClient>> ListClients(MetaConnection& metaserver);
nlohmann::ordered_json ClientJson(const ListedClient& client);
Result<InodeId> InodeOf(MetaConnection& metaserver, const Target& target);
// Of a request that these commands make; an older metaserver does not know it.
Failure NotAnswered(const Error& error, const ClientSettings& settings);

}  // namespace shoal::cli
