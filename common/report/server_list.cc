#include "common/report/server_list.h"

#include <algorithm>

namespace shoal {

Result<ServerStatuses> AllServers(const AskServers& ask) {
  ServerStatuses servers;
  pb::ListServersRequest request;
  for (request.set_after(0);; request.set_after(servers.rbegin()->id())) {
    TRY_ASSIGN(pb::ListServersResponse page, ask(request));
    for (pb::ServerStatus& server : *page.mutable_servers()) servers.Add(std::move(server));
    if (!page.more() || page.servers().empty()) return servers;
  }
}

Result<std::vector<pb::ListClientsResponse::Client>> AllClients(const AskClients& ask) {
  std::vector<pb::ListClientsResponse::Client> clients;
  for (pb::ListClientsRequest request;; request.set_after(clients.back().session())) {
    TRY_ASSIGN(const pb::ListClientsResponse page, ask(request));
    clients.insert(clients.end(), page.clients().begin(), page.clients().end());
    if (!page.more() || page.clients().empty()) return clients;
  }
}

Status AddLeftOut(const AskServers& servers, const AskClients& clients, pb::ClusterStatusResponse* status) {
  if (std::ranges::any_of(status->servers(), &pb::ServerStatus::has_disks_left_out)) {
    TRY_ASSIGN(ServerStatuses all, AllServers(servers));
    // Take only the disks, so that server states stay as in the original status.
    for (pb::ServerStatus& server : *status->mutable_servers()) {
      const auto found = std::ranges::lower_bound(all, server.id(), {}, &pb::ServerStatus::id);
      if (found == all.end() || found->id() != server.id()) continue;
      server.mutable_disks()->Swap(found->mutable_disks());
      server.clear_disks_left_out();
    }
  }
  if (ClientsLeftOut(*status) == 0) return {};
  TRY_ASSIGN(const auto all, AllClients(clients));
  status->clear_session_list();
  status->set_sessions(static_cast<uint32_t>(all.size()));
  for (const pb::ListClientsResponse::Client& client : all) {
    pb::SessionStatus* session = status->add_session_list();
    session->set_id(client.session());
    session->set_name(client.name());
    session->set_address(client.address().empty() ? client.host() : client.address());
    session->set_open_files(client.open_files());
    session->set_last_seen_ms(client.last_seen_ms());
  }
  return {};
}

uint32_t DisksOf(const pb::ServerStatus& server) {
  const pb::DiskCounts& left = server.disks_left_out();
  return static_cast<uint32_t>(server.disks_size()) + left.ok() + left.full() + left.failed() + left.hung();
}

uint32_t DisksIn(const pb::ServerStatus& server, DiskCondition condition) {
  const pb::DiskCounts& left = server.disks_left_out();
  const auto listed = static_cast<uint32_t>(
      std::ranges::count_if(server.disks(), [&](const pb::DiskStatus& disk) { return StateIn(disk) == condition; }));
  switch (condition) {
    case DiskCondition::kFailed: return listed + left.failed();
    case DiskCondition::kHung: return listed + left.hung();
    case DiskCondition::kFull: return listed + left.full();
    default: return listed + left.ok();
  }
}

uint32_t ClientsLeftOut(const pb::ClusterStatusResponse& status) {
  return status.sessions() - std::min(status.sessions(), static_cast<uint32_t>(status.session_list_size()));
}

}  // namespace shoal
