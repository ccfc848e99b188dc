// shoal key client NAME: creates a client key, which has fewer rights than the cluster's own key.
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <nlohmann/json.hpp>

#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/report/event.h"
#include "common/report/values.h"
#include "common/rpc/client_key.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/key/rights.h"
#include "tools/cli/meta/members.h"
#include "tools/cli/times.h"

namespace shoal::cli {
namespace {

// If standard output is redirected to a file, makes that file private (mode 0600), since the key is written to it.
void HideOutput() {
  struct stat st {};
  if (fstat(STDOUT_FILENO, &st) == 0 && S_ISREG(st.st_mode)) (void)!fchmod(STDOUT_FILENO, 0600);
}

std::string Notes(const pb::ClientRights& rights, const std::string& root) {
  std::string text =
      fmt::format("Key '{}' ({}): {}", Printable(rights.name()), SerialText(rights.serial()), RightsText(rights, root));
  text += rights.until_ns() ? fmt::format("; it expires at {}.\n", LocalTime(rights.until_ns())) : ".\n";
  if (rights.root_squash()) text += "Root on the client can still become any other user, and use that user's files.\n";
  else if (!rights.squash() && !rights.monitor())
    text += "Whoever has it may act as any user, root included. To allow only one: --squash USER\n";
  if (rights.squash() && rights.uid() == 0 && !rights.root())
    text += "Whoever has it is root in the whole file system.\n";
  return text +
         "Save it on the client as ~/.config/shoal/client.key, with mode 600. To take it back: shoal key revoke " +
         Quoted(rights.name()) + "\n";
}

// Sets `rights` from the --squash and --until options. An option with an empty value, as from an unset shell variable,
// is not treated as absent, since the key would then allow more than intended.
Status Fill(const Options& options, const std::string& squash, const std::string& until, pb::ClientRights* rights) {
  if (options.Given("squash")) {
    TRY(ParseSquash(squash, rights));
  }
  if (!options.Given("until")) return {};
  auto end = ParseTime(until, TimeUse::kExpiry, WallClock());
  if (!end) return ::shoal::Fail(end.error().code, "--until " + end.error().message);
  rights->set_until_ns(*end);
  return {};
}

// Returns a message if the options contradict each other, or null if they don't.
const char* Conflict(const Options& options, const pb::ClientRights& rights, bool renew) {
  const bool confined = options.Given("root"), squash = options.Given("squash");
  const bool for_files = rights.read_only() || rights.manage() || rights.root_squash() || confined || squash;
  if (renew && (for_files || rights.monitor() || options.Given("until")))
    return "--renew leaves the rights as they are";
  if (rights.monitor() && for_files) return "--monitor allows no use of files: leave out the other rights";
  if (rights.root_squash() && squash) return "--squash allows only one user: leave out --root-squash";
  if (rights.manage() && !confined) return "--manage needs a directory: add --root DIR";
  if (rights.manage() && rights.read_only()) return "--manage changes things: leave out --read-only";
  return nullptr;
}

std::expected<InodeId, Failure> FindRoot(MetaConnection& metaserver, const Target& root) {
  const Result<InodeId> found = InodeOf(metaserver, root);
  if (found) return *found;
  const Error& why = found.error();
  return std::unexpected(
      Failure::Of({why.code, Printable(root.shown) + ": " + ToString(why)},
                  why.code == ErrorCode::kNotFound ? "create it: shoal mkdir -p " + Quoted(root.shown) : ""));
}

}  // namespace

int RunKeyClient(const Arguments& arguments) {
  ClusterCommand command("key client",
                         "Makes a key for a client that may do less than those who have the cluster's key.");
  std::string name, squash, until, root;
  bool read_only = false, renew = false, manage = false, root_squash = false, monitor = false;
  command.options().Argument("NAME", &name, "What the key is called in lists and logs: laptop", true);
  command.options().Flag("read-only", &read_only, "The client can't change anything");
  command.options().Text("root", &root,
                         "The client sees only this directory, as its \"/\": shoal:/teams/blue, or /teams/blue", "DIR");
  command.options().Flag(
      "manage", &manage,
      "With --root: the client may change quotas, trash and snapshots of the directories below the root");
  command.options().Text("squash", &squash, "All that the client does is done as this user, by name or number",
                         "USER[:GROUP]");
  command.options().Flag("root-squash", &root_squash, "The client may act as any user but root, which becomes nobody");
  command.options().Flag("monitor", &monitor,
                         "The client may only watch: status, health, monitor, top, events, servers, clients and web");
  command.options().Text(
      "until", &until, "The key expires at the end of this day, or at this time: 2027-06-30, '30 June 2027 18:00', 90d",
      "DATE");
  command.options().Flag(
      "renew", &renew,
      "Make the key of this name anew, with the rights that it has: after a change of the cluster's key");
  command.options().Epilogue("The key goes to standard output: shoal key client laptop --squash 1000 > laptop.key");
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::AddClientKeyRequest request;
  pb::ClientRights& rights = *request.mutable_rights();
  rights.set_name(name);
  rights.set_read_only(read_only);
  rights.set_manage(manage);
  rights.set_root_squash(root_squash);
  rights.set_monitor(monitor);
  const bool confined = command.options().Given("root");
  if (const char* conflict = Conflict(command.options(), rights, renew)) return command.Fail(Failure::Usage(conflict));
  if (root.starts_with('/')) root = "shoal:" + root.substr(std::min(root.find_first_not_of('/'), root.size()) - 1);
  if (confined && !root.starts_with("shoal:"))
    return command.Fail(Failure::Usage("--root '" + Printable(root) + "': write the whole path, as in /teams/blue"));
  const Result<Target> target = confined ? ResolvePath(root, command.options(), command.settings()) : Result<Target>();
  if (!target) return command.Fail(Failure::Usage("--root " + target.error().message));
  if (Status filled = Fill(command.options(), squash, until, &rights); !filled)
    return command.Fail(Failure::Usage(filled.error().message));
  auto cluster = command.settings().LoadClusterKey();
  if (!cluster) return command.Fail(cluster.error());
  if (auto exit = command.Connect()) return *exit;
  if (confined) {
    const auto found = FindRoot(command.metaserver(), *target);
    if (!found) return command.Fail(found.error());
    rights.set_root(found->value);
  }
  request.set_renew(renew);
  request.set_cluster_key(KeyId(cluster->bytes));
  auto added = command.metaserver().Call<pb::AddClientKeyResponse>(pb::ADD_CLIENT_KEY, request);
  if (!added) return command.Fail(added.error(), added.error().code == ErrorCode::kExists ? "shoal key list" : "");
  const pb::ClientRights& given = added->rights();
  const std::string expires = given.until_ns() ? FormatTime(given.until_ns()) : "";
  ClusterKey key = MakeClientKey(*cluster, given);
  key.about.emplace_back("rights", RightsText(given, added->root_path()));
  if (!expires.empty()) key.about.emplace_back("until", expires);
  if (auto addresses = command.settings().Addresses(); key.meta.empty() && addresses) key.meta = *addresses;
  AddMembers(command.metaserver(), &key.meta);
  HideOutput();
  if (!command.json()) fmt::print(stderr, "{}", Notes(given, added->root_path()));
  return command.Answer({{"name", name},
                         {"serial", SerialText(given.serial())},
                         {"rights", RightsText(given, added->root_path())},
                         {"expires", expires.empty() ? nlohmann::ordered_json() : nlohmann::ordered_json(expires)},
                         {"key", key.ToText()}},
                        key.ToText());
}

}  // namespace shoal::cli
