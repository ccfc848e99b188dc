// shoal clients: the mounts and programs that have a session.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/base/test_cap.h"
#include "common/daemon/config.h"
#include "common/report/values.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

const size_t kFewClients = TestCap<size_t>(100, 4), kClientsOfMany = TestCap<size_t>(20);

// Shortens `clients` to the kClientsOfMany most notable: first those that are disconnected, then those that wait for
// locks, then those with the most locks and open files. Returns a summary line for the full list.
std::string KeepNotable(std::vector<ListedClient>* clients) {
  auto is_away = [](const ListedClient& client) { return client.address().empty(); };
  const std::string all =
      fmt::format("{}: {} not connected, {} waiting for locks\n\n", Count(clients->size(), "client"),
                  std::ranges::count_if(*clients, is_away), std::ranges::count_if(*clients, &ListedClient::waits));
  std::ranges::stable_sort(*clients, std::ranges::greater(), [&](const ListedClient& client) {
    return std::tuple(is_away(client), client.waits(), client.locks(), client.open_files());
  });
  clients->resize(kClientsOfMany);
  return all;
}

std::string AbsentText(const std::vector<ListedClient>& clients) {
  if (clients.empty()) return "No client is absent.\n";
  Table table({"session", "host", ">open files", ">locks", ">silent for", "client"});
  for (const ListedClient& client : clients) {
    table.Row({fmt::format("{:x}", client.session()), client.host(), std::to_string(client.open_files()),
               std::to_string(client.locks()), FormatDuration(std::chrono::seconds(client.last_seen_ms() / 1000)),
               client.name()});
  }
  return table.Text() +
         "Nobody waits for them, but their open files keep their space for a day, even if removed. To free it now: "
         "shoal evict SESSION\n";
}

nlohmann::ordered_json ClientsJson(const std::vector<ListedClient>& clients) {
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const ListedClient& client : clients) all.push_back(ClientJson(client));
  return all;
}

}  // namespace

Result<std::vector<ListedClient>> ListClients(MetaConnection& metaserver) {
  return AllClients(ClientsOver(metaserver));
}

Result<std::vector<ListedClient>> ListAbsentClients(MetaConnection& metaserver) {
  return AllClients([ask = ClientsOver(metaserver)](pb::ListClientsRequest request) {
    request.set_absent(true);
    return ask(request);
  });
}

nlohmann::ordered_json ClientJson(const ListedClient& client) {
  return {{"session", client.session()},
          {"session_hex", fmt::format("{:x}", client.session())},
          {"name", client.name()},
          {"host", client.host()},
          {"address", client.address()},
          {"connected", !client.address().empty()},
          {"key", client.key()},
          {"version", client.release()},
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
  const bool silent = error.code == ErrorCode::kUnavailable || error.code == ErrorCode::kTimeout;
  return silent ? NoAnswer(error, settings) : Failure::Of(error);
}

int RunClients(const Arguments& arguments) {
  ClusterCommand command("clients",
                         "Lists the mounts and programs that use the cluster, with what they have open and locked.");
  bool each = false, only_absent = false;
  command.options().Flag("all", &each, "List each client, also where there are more than 100");
  command.options().Flag("absent", &only_absent, "List the silent clients that keep only their locks and open files");
  command.options().Epilogue("A client that is idle is heard of every 10 seconds.");
  if (auto exit = command.Start(arguments)) return *exit;
  const auto absent = ListAbsentClients(command.metaserver());
  if (!absent) return command.Fail(NotAnswered(absent.error(), command.settings()));
  if (only_absent) return command.Answer({{"clients", ClientsJson(*absent)}}, AbsentText(*absent));
  auto clients = ListClients(command.metaserver());
  if (!clients) return command.Fail(NotAnswered(clients.error(), command.settings()));

  nlohmann::ordered_json all = ClientsJson(*clients);
  std::string before, after;
  if (!each && clients->size() > kFewClients) {
    before = KeepNotable(&*clients);
    after = fmt::format("and {} more; to list them: shoal clients --all\n", all.size() - clients->size());
  }
  Table table(
      {"session", "host", "address", "key", "version", ">open files", ">locks", ">waits", ">last heard", "client"});
  for (const ListedClient& client : *clients) {
    table.Row({fmt::format("{:x}", client.session()), client.host(),
               client.address().empty() ? "not connected" : client.address(), client.key().empty() ? "-" : client.key(),
               client.release().empty() ? "-" : client.release(), std::to_string(client.open_files()),
               std::to_string(client.locks()), std::to_string(client.waits()),
               fmt::format("{} s ago", client.last_seen_ms() / 1000), client.name()});
  }
  std::string text = table.empty() ? "No client has a session.\n" : before + table.Text() + after;
  if (!absent->empty())
    text += fmt::format("Absent: {}; to list them: shoal clients --absent\n", Count(absent->size(), "client"));
  return command.Answer({{"clients", std::move(all)}, {"absent", absent->size()}}, text);
}

}  // namespace shoal::cli
