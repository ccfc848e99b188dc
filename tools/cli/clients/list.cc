// shoal clients: the mounts and programs that have a session.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/report/values.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

Result<std::vector<ListedClient>> ListClients(MetaConnection& metaserver) {
  std::vector<ListedClient> clients;
  pb::ListClientsRequest request;
  for (;;) {
    TRY_ASSIGN(const auto page, metaserver.Call<pb::ListClientsResponse>(pb::LIST_CLIENTS, request));
    clients.insert(clients.end(), page.clients().begin(), page.clients().end());
    if (!page.more() || page.clients().empty()) return clients;
    request.set_after(clients.back().session());
  }
}

nlohmann::ordered_json ClientJson(const ListedClient& client) {
  return {{"session", client.session()},
          {"session_hex", fmt::format("{:x}", client.session())},
          {"name", client.name()},
          {"host", client.host()},
          {"address", client.address()},
          {"connected", !client.address().empty()},
          {"key", client.key()},
          {"since", FormatTime(client.opened_ns())},
          {"last_seen_ms", client.last_seen_ms()},
          {"open_files", client.open_files()},
          {"leases", client.leases()},
          {"locks", client.locks()},
          {"waits", client.waits()}};
}

Result<InodeId> InodeOf(MetaConnection& metaserver, const Target& target) {
  if (target.is_inode) return target.inode;
  pb::StatPathRequest request;
  request.set_path(target.path);
  TRY_ASSIGN(pb::StatPathResponse found, metaserver.Call<pb::StatPathResponse>(pb::STAT_PATH, request));
  return InodeId(found.attr().inode());
}

Failure NotAnswered(const Error& error, const ClientSettings& settings) {
  if (error.code == ErrorCode::kUnknownMethod)
    return Failure::Of({error.code, "the metaserver is of a version without this command"}, "upgrade the metaserver");
  const bool silent = error.code == ErrorCode::kUnavailable || error.code == ErrorCode::kTimeout;
  return silent ? NoAnswer(error, settings) : Failure::Of(error);
}

int RunClients(const Arguments& arguments) {
  ClusterCommand command("clients",
                         "Lists the mounts and programs that use the cluster, with what they have open and locked.");
  command.options().Epilogue("A client that is idle is heard of every 10 seconds.");
  if (auto exit = command.Start(arguments)) return *exit;
  const auto clients = ListClients(command.metaserver());
  if (!clients) return command.Fail(NotAnswered(clients.error(), command.settings()));

  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  Table table({"session", "host", "address", "key", ">open files", ">locks", ">waits", ">last heard", "client"});
  for (const ListedClient& client : *clients) {
    all.push_back(ClientJson(client));
    table.Row({fmt::format("{:x}", client.session()), client.host(),
               client.address().empty() ? "not connected" : client.address(), client.key().empty() ? "-" : client.key(),
               std::to_string(client.open_files()), std::to_string(client.locks()), std::to_string(client.waits()),
               fmt::format("{} s ago", client.last_seen_ms() / 1000), client.name()});
  }
  return command.Answer({{"clients", std::move(all)}}, table.empty() ? "No client has a session.\n" : table.Text());
}

}  // namespace shoal::cli
