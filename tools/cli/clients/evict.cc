// shoal evict CLIENT: ends a client's session.
#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/report/values.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// Finds the client that `wanted` names: by session id (hex or decimal), or by name, host or address if exactly one
// client matches.
std::expected<ListedClient, Failure> FindClient(const std::vector<ListedClient>& clients, const std::string& wanted) {
  std::vector<const ListedClient*> found;
  std::string sessions;
  for (const ListedClient& client : clients) {
    const std::string hex = fmt::format("{:x}", client.session());
    if (wanted == hex || wanted == "0x" + hex || wanted == std::to_string(client.session())) return client;
    if (wanted.empty() || (wanted != client.name() && wanted != client.host() && wanted != client.address())) continue;
    found.push_back(&client);
    sessions += (sessions.empty() ? "" : ", ") + hex;
  }
  if (found.size() == 1) return *found.front();
  if (found.empty()) {
    return std::unexpected(Failure::Of(
        {ErrorCode::kNotFound, fmt::format("no client has the session, name or host '{}'", wanted)}, "shoal clients"));
  }
  return std::unexpected(
      Failure::Of({ErrorCode::kInvalidArgument,
                   fmt::format("'{}' means {} clients: name one of the sessions {}", wanted, found.size(), sessions)},
                  "shoal clients"));
}

}  // namespace

int RunEvict(const Arguments& arguments) {
  ClusterCommand command("evict", "Ends a client's session, so that others get its locks and need not wait for it.");
  std::string wanted;
  bool no_wait = false;
  command.options().Argument("CLIENT", &wanted,
                             "Its session, as 'shoal clients' shows it; or its host, if that has only one", true);
  command.options().Flag("no-wait", &no_wait,
                         "Return at once, even if the client may still read old data from its cache");
  command.options().Epilogue(
      "Its programs that held a lock get \"Input/output error\" until they open the file again, and what they wrote to it and "
      "was not yet stored is discarded. A client that still runs goes on with a new session; to keep it out, revoke its key.\n"
      "Exit status: 0 the session has ended, 1 there is no such client, 3 no metaserver answers.");
  if (auto exit = command.Start(arguments)) return *exit;
  auto clients = ListClients(command.metaserver());
  if (!clients) return command.Fail(NotAnswered(clients.error(), command.settings()));
  const auto absent = ListAbsentClients(command.metaserver());
  if (!absent) return command.Fail(NotAnswered(absent.error(), command.settings()));
  clients->append_range(*absent);
  const auto client = FindClient(*clients, wanted);
  if (!client) return command.Fail(client.error());
  pb::EvictRequest request;
  request.set_target(client->session());
  const auto done = command.metaserver().Call<pb::EvictResponse>(pb::EVICT, request);
  if (!done) return command.Fail(NotAnswered(done.error(), command.settings()));
  if (const std::chrono::milliseconds cached(done->cached_ms()); cached > 0s && !no_wait) {
    command.Warn(fmt::format(
        "its locks are free, but it does not answer: waiting {} until it can't read old data from its cache",
        FormatDuration(std::chrono::ceil<std::chrono::seconds>(cached))));
    std::this_thread::sleep_for(cached);
  }

  std::string text = fmt::format("Evicted session {:x} on {} ({}), which had {} and {}.\n", client->session(),
                                 Printable(client->host()), Printable(client->name()), Count(client->locks(), "lock"),
                                 Count(client->open_files(), "open file"));
  text += "If it still runs, it goes on with a new session.";
  if (!client->key().empty()) text += " To keep out all who have its key: shoal key revoke " + Quoted(client->key());
  return command.Answer({{"evicted", ClientJson(*client)}}, text + "\n");
}

}  // namespace shoal::cli
