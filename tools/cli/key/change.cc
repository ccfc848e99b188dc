// shoal key add, use, drop: the three steps that replace the cluster's key without downtime.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <thread>

#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/cluster/command_name.h"
#include "common/os/host_name.h"
#include "common/proto/keys.pb.h"
#include "common/rpc/client_key.h"
#include "common/rpc/resolver.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/key/file.h"
#include "tools/cli/key/rights.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {

// How long to wait for servers and mounts to pick up a changed key file. Servers check their key files every second,
// and a mount may take ten seconds to report its keys. kTimeoutWithOthers applies if all that is still awaited is
// servers and mounts with the cluster key on other machines, where the file may not have been copied yet. Otherwise
// kKeyChangeTimeout applies.
constexpr Duration kKeyChangeTimeout = 20s, kTimeoutWithOthers = 3s;

using Holder = pb::ListKeysResponse::Holder;

bool Has(const Holder& holder, const ClusterKey::Secret& secret) {
  return std::ranges::find(holder.keys(), KeyId(secret)) != holder.keys().end();
}
bool Uses(const Holder& holder, const ClusterKey::Secret& secret) {
  return !holder.keys().empty() && holder.keys(0) == KeyId(secret);
}
// Returns true if a session of `client` may still depend on the cluster key `secret`. Client keys are derived from a
// cluster key, so that is so if the session's key was derived from `secret`, or if the session has not yet reported its
// key.
bool Uses(const pb::ListKeysResponse::Client& client, const ClusterKey::Secret& secret) {
  ClusterKey cluster;
  cluster.bytes = secret;
  const uint64_t id = KeyId(MakeClientKey(cluster, client.key().rights()).bytes);
  return std::ranges::any_of(client.keys(), [id](uint64_t used) { return used == id || used == 0; });
}

// The old cluster key that is to be dropped, and the names of the client keys still in use that were derived from it.
struct Dropped {
  ClusterKey::Secret secret;
  std::vector<std::string> used;
};

std::string ClientsWith(const std::string& key) { return "clients with the key " + key; }

// The state and helpers shared by `shoal key add`, `use` and `drop`. Lives as long as the command.
struct KeyChange {
  ClusterCommand command;
  ClusterKey key;

  KeyChange(const std::string& verb, const std::string& summary) : command(verb, summary) {}
  std::optional<int> Begin(const Arguments& arguments) {
    if (auto exit = command.Parse(arguments)) return exit;
    auto loaded = command.settings().LoadClusterKey();
    if (!loaded) return command.Fail(loaded.error());
    key = std::move(*loaded);
    return command.Connect();
  }
  Result<pb::ListKeysResponse> List() {
    return command.metaserver().Call<pb::ListKeysResponse>(pb::LIST_KEYS, pb::ListKeysRequest());
  }
  // Polls the metaserver until `ready` is true for all servers and mounts, or a timeout passes. Returns the names of
  // those still not ready, ignoring short-lived `shoal` commands. If `dropped` is given, also waits for clients to stop
  // using keys derived from dropped->secret, and lists the keys still used in dropped->used.
  Result<std::vector<std::string>> FindLate(const std::function<bool(const Holder&)>& ready,
                                            Dropped* dropped = nullptr) {
    ProgressLine progress;
    for (const SteadyTime begun = Now();;) {
      TRY_ASSIGN(const pb::ListKeysResponse listed, List());
      std::vector<std::string> late;
      // A key file without metaserver addresses means that everything runs on this machine.
      bool here = key.meta.empty();
      for (const Holder& holder : listed.holders()) {
        if (ready(holder) || IsCommandName(holder.name())) continue;
        late.push_back(Printable(holder.name()) + " on " + Printable(holder.host()));
        here |= holder.host() == HostName();
      }
      if (dropped) dropped->used.clear();
      for (const auto& client : listed.clients()) {
        if (!dropped || !IsValid(client.key(), WallClock()) || !Uses(client, dropped->secret)) continue;
        dropped->used.push_back("'" + Printable(client.key().rights().name()) + "'");
        here = true;
      }
      const bool keys_late = dropped && !dropped->used.empty();
      if ((late.empty() && !keys_late) || Now() - begun > (here ? kKeyChangeTimeout : kTimeoutWithOthers)) return late;
      progress.Show(fmt::format("waiting for {}", late.empty() ? ClientsWith(dropped->used.front()) : late.front()));
      std::this_thread::sleep_for(500ms);
    }
  }
  Status Save() {
    TRY(key.Save(key.file, true));
    GiveToServers(key.file);
    pb::ListKeysRequest told;
    told.set_rotated("shoal " + command.verb());
    (void)command.metaserver().Call<pb::ListKeysResponse>(pb::LIST_KEYS, told);
    return {};
  }
  std::string Distribute() const {
    return fmt::format("on each other machine of the cluster, run: ssh {} cat {} | shoal key install",
                       key.meta.empty() || !IsThisMachine(key.meta.front().host) ? HostName() : key.meta.front().host,
                       Quoted(key.file));
  }
  // Prints the result. `done` describes the new state, `late` lists who lacks the key, and `next` is the command to run
  // next. Returns exit status 1 if `late` is not empty.
  int Answer(const std::string& done, const std::vector<std::string>& late, const std::string& next) const {
    std::string text = done + "\n";
    if (late.empty()) {
      text += fmt::format("All servers and mounts have it. Next: {}\n", next);
    } else {
      text += fmt::format("These don't have it yet:\n  {}\nNow, {}\nThen: {}\n", fmt::join(late, "\n  "), Distribute(),
                          next);
    }
    return command.Answer({{"path", key.file}, {"missing", late}}, text, late.empty() ? kExitDone : kExitNo);
  }
  int Refuse(const std::string& why, const std::vector<std::string>& who, const std::string& next) const {
    return command.Fail(Error{ErrorCode::kBusy, fmt::format("{}: {}", why, fmt::join(who, ", "))}, next);
  }
};

// Returns the names of the valid client keys that were derived from the cluster key `secret`.
std::vector<std::string> MadeFrom(const ClusterKey::Secret& secret, const pb::ListKeysResponse& listed) {
  std::vector<std::string> names;
  const int64_t now = WallClock();
  for (const auto& client : listed.clients()) {
    const pb::ClientKeyRecord& made = client.key();
    if (IsValid(made, now) && made.cluster_key() == KeyId(secret)) names.push_back(Printable(made.rights().name()));
  }
  return names;
}

}  // namespace

int RunKeyAdd(const Arguments& arguments) {
  KeyChange change("key add",
                   "Begins to change the cluster's key: adds a new one to the key file, beside the old one.");
  if (auto exit = change.Begin(arguments)) return *exit;
  ClusterKey& key = change.key;
  if (key.last)
    return change.command.Fail(Error{ErrorCode::kBusy, "the key before this one still counts"}, "shoal key drop");
  if (!key.next) {
    key.next = ClusterKey::Random().bytes;
    if (Status saved = change.Save(); !saved) return change.command.Fail(NotSaved(saved.error(), "key add", key.file));
  }
  auto late = change.FindLate([&](const Holder& holder) { return Has(holder, *key.next); });
  if (!late) return change.command.Fail(late.error());
  return change.Answer(key.file + " has a new key beside the old one.", *late, "shoal key use");
}

int RunKeyUse(const Arguments& arguments) {
  KeyChange change("key use", "Goes on to change the cluster's key: uses the one that 'shoal key add' has added.");
  if (auto exit = change.Begin(arguments)) return *exit;
  ClusterKey& key = change.key;
  if (!key.next && !key.last)
    return change.command.Fail(Error{ErrorCode::kNotFound, key.file + " has no other key"}, "shoal key add");
  if (key.next) {
    auto late = change.FindLate([&](const Holder& holder) { return Has(holder, *key.next); });
    if (!late) return change.command.Fail(late.error());
    if (!late->empty())
      return change.Refuse("these would be locked out, as they lack the new key", *late, change.Distribute());
    key.last = std::exchange(key.bytes, *std::exchange(key.next, std::nullopt));
    if (Status saved = change.Save(); !saved) return change.command.Fail(NotSaved(saved.error(), "key use", key.file));
  }
  auto late = change.FindLate([&](const Holder& holder) { return Uses(holder, key.bytes); });
  if (!late) return change.command.Fail(late.error());
  return change.Answer(key.file + " uses the new key.", *late, "shoal key drop");
}

int RunKeyDrop(const Arguments& arguments) {
  KeyChange change("key drop", "Ends a change of the cluster's key: the old one counts no more.");
  bool force = false;
  change.command.options().Flag("force", &force, "Also if somebody is locked out by that");
  if (auto exit = change.Begin(arguments)) return *exit;
  ClusterKey& key = change.key;
  if (!key.last)
    return change.command.Fail(Error{ErrorCode::kNotFound, key.file + " has no old key"},
                               key.next ? "shoal key use" : "shoal key add");
  if (!force) {
    auto listed = change.List();
    if (!listed) return change.command.Fail(listed.error());
    const std::vector<std::string> clients = MadeFrom(*key.last, *listed);
    if (!clients.empty()) {
      return change.Refuse("these client keys were made from the old key, and end with it", clients,
                           "make each anew: shoal key client NAME --renew > NAME.key; or --force");
    }
    Dropped dropped{*key.last, {}};
    auto late = change.FindLate([&](const Holder& holder) { return Uses(holder, key.bytes); }, &dropped);
    if (!late) return change.command.Fail(late.error());
    // Advise copying the new cluster key to other machines only if a server or mount still uses the old cluster key.
    // Clients with a restricted key must not be given the cluster key; they get a new key file of their own.
    std::string next = late->empty() ? "" : change.Distribute();
    for (const std::string& name : dropped.used) {
      late->push_back(ClientsWith(name));
      next += fmt::format("{}bring the new key file of {} to its client", next.empty() ? "" : "; ", name);
    }
    if (!late->empty()) return change.Refuse("these still use the old key", *late, next);
  }
  key.last.reset();
  if (Status saved = change.Save(); !saved) return change.command.Fail(NotSaved(saved.error(), "key drop", key.file));
  std::string text = "The old key counts no more on this machine.\n";
  if (!key.meta.empty()) text += fmt::format("To end it everywhere, {}\n", change.Distribute());
  return change.command.Answer({{"path", key.file}}, text);
}

}  // namespace shoal::cli
