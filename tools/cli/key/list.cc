// shoal key list, shoal key revoke NAME: list and revoke client keys.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/report/event.h"
#include "common/report/table.h"
#include "common/report/values.h"
#include "common/rpc/client_key.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/key/rights.h"

namespace shoal::cli {
namespace {

const char* StateOf(const pb::ClientKeyRecord& key, int64_t now) {
  return IsValid(key, now) ? "valid" : key.revoked_ns() ? "revoked" : "expired";
}

// Returns true if the client key no longer works because the metaserver has dropped the cluster key from which it was
// derived. listed.holders(0) is the metaserver.
bool HasLostItsKey(const pb::ClientKeyRecord& key, const pb::ListKeysResponse& listed) {
  if (!key.cluster_key() || listed.holders().empty() || listed.holders(0).keys().empty()) return false;
  return std::ranges::find(listed.holders(0).keys(), key.cluster_key()) == listed.holders(0).keys().end();
}

nlohmann::ordered_json TimeOrNull(int64_t ns) {
  return ns ? nlohmann::ordered_json(FormatTime(ns)) : nlohmann::ordered_json();
}

}  // namespace

int RunKeyList(const Arguments& arguments) {
  ClusterCommand command("key list", "Lists the client keys, with what they allow, and when they were used last.");
  if (auto exit = command.Parse(arguments)) return *exit;
  auto listed = command.Ask<pb::ListKeysResponse>(pb::LIST_KEYS, pb::ListKeysRequest());
  if (!listed) return command.Fail(listed.error());
  std::ranges::sort(*listed->mutable_clients(), {}, [](const pb::ListKeysResponse::Client& client) {
    // Sort by name; for equal names, the newest key comes first.
    return std::pair(client.key().rights().name(), ~client.key().made_ns());
  });
  const int64_t now = WallClock();
  Table table({"name", "serial", "state", "rights", "expires", "last used", ">clients"});
  nlohmann::ordered_json keys = nlohmann::ordered_json::array();
  for (const auto& client : listed->clients()) {
    const pb::ClientKeyRecord& key = client.key();
    const pb::ClientRights& rights = key.rights();
    const bool lost = HasLostItsKey(key, *listed);
    const char* state = lost && IsValid(key, now) ? "ended: the cluster's key was changed" : StateOf(key, now);
    const bool rootless = rights.root() && client.root_path().empty();
    if (rootless && IsValid(key, now)) state = "ended: its root is gone";
    table.Row({rights.name(), SerialText(rights.serial()), state, RightsText(rights, client.root_path()),
               rights.until_ns() ? LocalTime(rights.until_ns()) : "never",
               key.seen_ns() ? LocalTime(key.seen_ns()) : "never", std::to_string(client.sessions())});
    keys.push_back({{"name", rights.name()},
                    {"serial", SerialText(rights.serial())},
                    // Scripts rely on this being "valid", "revoked" or "expired", so add no values.
                    {"state", StateOf(key, now)},
                    {"cluster_key_changed", lost},
                    {"read_only", rights.read_only()},
                    {"uid", rights.squash() ? nlohmann::ordered_json(rights.uid()) : nlohmann::ordered_json()},
                    {"gid", rights.squash() ? nlohmann::ordered_json(rights.gid()) : nlohmann::ordered_json()},
                    {"expires", TimeOrNull(rights.until_ns())},
                    {"last_used", TimeOrNull(key.seen_ns())},
                    {"clients", client.sessions()},
                    {"manage", rights.manage()},
                    {"root_gone", rootless},
                    {"root", nullptr}});
    if (rights.root()) PutName(keys.back(), "root", client.root_path());
  }
  const std::string text =
      table.empty() ? "There are no client keys. To make one: shoal key client NAME\n" : table.Text();
  return command.Answer({{"keys", keys}}, text);
}

int RunKeyRevoke(const Arguments& arguments) {
  ClusterCommand command("key revoke", "Takes a client key back: within seconds nothing can be done with it any more.");
  std::string name;
  command.options().Argument("NAME", &name, "As 'shoal key list' shows it", true);
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::RevokeClientKeyRequest request;
  request.set_name(name);
  auto revoked = command.Ask<pb::RevokeClientKeyResponse>(pb::REVOKE_CLIENT_KEY, request, "shoal key list");
  if (!revoked) return command.Fail(revoked.error());
  const std::string users =
      revoked->sessions() ? fmt::format(" {} used it.", Count(revoked->sessions(), "client")) : std::string();
  return command.Answer({{"name", name}, {"clients", revoked->sessions()}},
                        fmt::format("The key '{}' is revoked.{}\n", Printable(name), users));
}

}  // namespace shoal::cli
