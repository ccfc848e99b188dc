// Fetches the long server and client lists of a large cluster page by page, and handles a status that omits some of
// them.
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

// These fetch all pages of the list through `ask`, and fail if it fails.
Result<ServerStatuses> AllServers(const AskServers& ask);
Result<std::vector<pb::ListClientsResponse::Client>> AllClients(const AskClients& ask);
// Fetches the disks and sessions that were omitted from `status`, and adds them to it. They are slightly newer than the
// rest of the status.
Status AddLeftOut(const AskServers& servers, const AskClients& clients, pb::ClusterStatusResponse* status);

// These count a server's disks, including those whose details the status omits.
uint32_t DisksOf(const pb::ServerStatus& server);
uint32_t DisksIn(const pb::ServerStatus& server, DiskCondition condition);
// Returns how many sessions the status omits from its list.
uint32_t ClientsLeftOut(const pb::ClusterStatusResponse& status);

// Joins the first `most` names and counts the rest: "a, b and 7 more".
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
