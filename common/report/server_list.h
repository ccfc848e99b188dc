// The long lists of a large cluster: asking for them page by page, and reading a status that has left parts out.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/cluster/states.h"
#include "common/proto/clients.pb.h"
#include "common/proto/meta.pb.h"

namespace shoal {

using ServerStatuses = google::protobuf::RepeatedPtrField<pb::ServerStatus>;
using AskServers = std::function<Result<pb::ListServersResponse>(const pb::ListServersRequest&)>;
using AskClients = std::function<Result<pb::ListClientsResponse>(const pb::ListClientsRequest&)>;

// Errors: those of asking.
Result<ServerStatuses> AllServers(const AskServers& ask);
Result<std::vector<pb::ListClientsResponse::Client>> AllClients(const AskClients& ask);
// Gives a status the disks and sessions that it has left out, as they are a moment later.
Status AddLeftOut(const AskServers& servers, const AskClients& clients, pb::ClusterStatusResponse* status);

// Both count those that are left out, too.
uint32_t DisksOf(const pb::ServerStatus& server);
uint32_t DisksIn(const pb::ServerStatus& server, DiskCondition condition);
uint32_t ClientsLeftOut(const pb::ClusterStatusResponse& status);

// "a, b and 7 more".
template <typename Names>
std::string FirstOf(const Names& names, size_t most = 10) {
  std::string text;
  size_t count = 0;
  for (const std::string& name : names) {
    if (++count <= most) text += (count > 1 ? ", " : "") + name;
  }
  return count > most ? text + " and " + std::to_string(count - most) + " more" : text;
}

}  // namespace shoal
