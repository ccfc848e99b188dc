// shoal setup [DIR...]: makes this machine a server or a client of a cluster.
#include <fmt/format.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "common/base/saved_text.h"
#include "common/daemon/server_main.h"
#include "common/os/host_name.h"
#include "common/rpc/resolver.h"
#include "tools/cli/key/file.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli {
namespace setup {
namespace {

// The options and arguments of `shoal setup`.
struct Wishes : ServerWishes {
  std::string address, mount, notify;
  std::vector<std::string> meta;
  bool dry_run = false;
};

std::expected<ClusterKey, Failure> KeyOfNewCluster(const std::string& text,
                                                   const std::optional<ClusterKey>& installed) {
  const Result<Address> address = ParseMeta("--new", text);
  if (!address) return Fail(Failure::Usage(address.error().message));
  if (!IsThisMachine(address->host))
    return Fail(Failure::Usage("--new " + text + " is not an address of this machine",
                               "to list them: ip address; to join a cluster, leave out --new"));
  AwaitNames({*address});
  if (std::ranges::any_of(LastAddressesOf(address->host), [](const std::string& ip) { return IsLoopback(ip); }))
    return Refusal(
        "on this machine, " + address->host + " stands for a loopback address, where no other finds its servers",
        "give its IP address, or correct /etc/hosts");
  if (installed && (installed->meta.empty() || installed->meta.front() != *address))
    return Refusal(fmt::format("{} is the key of a cluster that did not begin here", kDefaultKey), "leave out --new");
  if (installed) return *installed;
  TRY(OutcomeOf(ClusterKey::CheckCrypto()));
  ClusterKey key = ClusterKey::Random();
  key.meta = {*address};
  return key;
}

// Returns the key of the cluster to join: the one on standard input, or the installed one. Fails if there is neither,
// because empty input may come from a failed ssh, and must not create a new cluster.
std::expected<ClusterKey, Failure> KeyOfCluster(Plan& plan, const Wishes& wishes,
                                                const std::optional<ClusterKey>& installed) {
  const std::string as_client = fmt::format(
      "ssh HOST shoal key client {} | shoal setup --mount DIR (with --renew, if that key exists)", Quoted(HostName()));
  const bool only_mounts = !wishes.mount.empty() && wishes.data.empty() && wishes.ssd.empty();
  // If a key is already installed, wait only three seconds for input: standard input may stay open and empty for ever,
  // as under ssh.
  pollfd input{STDIN_FILENO, POLLIN, 0};
  plan.key_may_come = !isatty(STDIN_FILENO) && installed && poll(&input, 1, 3000) == 0;
  const bool silent = isatty(STDIN_FILENO) || plan.key_may_come;
  const Result<ClusterKey> key = silent ? Fail(ErrorCode::kNotFound, "no key came on standard input") : ReadKey();
  if (!key && key.error().code == ErrorCode::kNotFound && installed) return *installed;
  if (!key)
    return Refusal(
        key.error().message,
        only_mounts
            ? as_client
            : "ssh HOST cat /etc/shoal/cluster.key | shoal setup DIR...; only on the first machine of a new cluster: shoal setup --new ADDRESS DIR...");
  if (const Status same = CheckOldKey(kDefaultKey, *key); !same) {
    const bool has_more_rights = installed && installed->identity.empty() && !key->identity.empty();
    return Refusal(same.error().message,
                   has_more_rights ? "to mount with this machine's own key: shoal setup --mount DIR" : HowToLeave());
  }
  if (installed && installed->bytes != key->bytes)
    return Refusal(fmt::format("{} is an older or newer form of that key", kDefaultKey),
                   "to replace it, pipe the same key into 'shoal key install'");
  if (installed) return *installed;
  if (only_mounts && key->identity.empty())
    return Refusal("that is the cluster key, which only servers should have", as_client);
  return *key;
}

Status AddAddresses(const ClusterKey& installed, std::vector<Address> addresses) {
  std::erase_if(addresses, [&installed](const Address& one) { return std::ranges::count(installed.meta, one) > 0; });
  if (addresses.empty()) return {};
  TRY_ASSIGN(const std::string bytes, ReadTextFile(installed.file));
  TRY_ASSIGN(const std::string text, SavedText(bytes, installed.file));
  return WriteTextFile(installed.file, fmt::format("{}{}meta = {}\n", text, text.ends_with('\n') ? "" : "\n",
                                                   Address::ToString(addresses)));
}

Outcome PlanKey(Plan& plan, const Wishes& wishes) {
  std::optional<ClusterKey> installed;
  if (access(kDefaultKey, F_OK) == 0) {
    TRY_ASSIGN(installed, plan.cluster.LoadKey());
  }
  TRY_ASSIGN(plan.key,
             wishes.founds ? KeyOfNewCluster(wishes.address, installed) : KeyOfCluster(plan, wishes, installed));
  for (const std::string& text : wishes.meta) {
    const Result<Address> address = ParseMeta("--meta", text);
    if (!address) return Fail(Failure::Usage(address.error().message));
    if (std::ranges::count(plan.key.meta, *address) == 0) plan.key.meta.push_back(*address);
  }
  plan.cluster.given_key = plan.key;
  for (const Address& address : plan.key.meta) plan.cluster.meta.push_back(address.ToString());
  const bool is_client = !plan.key.identity.empty();
  const char* const action = installed ? "keep" : wishes.founds ? "create" : "save";
  plan.Add(fmt::format("{} the {} key {}, for the cluster at {}", action, is_client ? "client" : "cluster", kDefaultKey,
                       plan.key.meta.empty() ? "this machine" : Address::ToString(plan.key.meta)),
           [&plan, is_client, installed]() -> Outcome {
             mkdir("/etc/shoal", 0755);
             TRY(OutcomeOf(installed ? AddAddresses(*installed, plan.key.meta) : plan.key.Save(kDefaultKey, true)));
             if (!is_client) GiveToServers(kDefaultKey);
             return {};
           });
  return {};
}

Outcome MakePlan(Plan& plan, const Wishes& wishes) {
  TRY(PlanKey(plan, wishes));
  const bool serves = wishes.founds || !wishes.data.empty() || !wishes.ssd.empty() || !wishes.metadata.empty() ||
                      (wishes.mount + wishes.notify).empty();
  if (!plan.key.identity.empty() && (serves || !wishes.notify.empty()))
    return Refusal("a client key only allows a mount",
                   "for a client: shoal setup --mount DIR; a server needs: ssh HOST cat /etc/shoal/cluster.key");
  if (serves) {
    TRY(PlanServer(plan, wishes));
  } else if (!wishes.mount.empty()) {
    // Check first that the cluster is reachable. An fstab line for an unreachable cluster would delay the next boot.
    plan.Add("connect to the cluster", [&plan]() -> Outcome {
      TRY(Cluster::Connect(plan.cluster, "setup", true));
      return {};
    });
  }
  TRY(wishes.notify.empty() ? Outcome() : PlanMonitor(plan, wishes.notify));
  TRY(wishes.mount.empty() ? Outcome() : PlanMount(plan, wishes.mount));
  if (wishes.founds) {
    plan.advice += fmt::format(
        "On each further server: ssh {0} cat {1} | shoal setup DIR...\nOn each client: ssh {0} shoal key client NAME | shoal setup --mount /mnt/shoal\n",
        Quoted(plan.key.meta.front().host), kDefaultKey);
  }
  return {};
}

void DeclareWishes(Options& options, Wishes& wishes) {
  options.Arguments("DIR", &wishes.data,
                    "Data directories, one on each disk (default: those of /etc/shoal/chunkserver.conf)", false);
  options.Text("new", &wishes.address, "Begin a new cluster on this machine, which others reach at this address",
               "ADDRESS");
  options.List(
      "ssd", &wishes.ssd,
      "Data directory on an SSD beside spinning disks. It gets a chunkserver of its own, as a tier for new data and small files",
      "DIR");
  options.Text("mount", &wishes.mount, "Mount the file system there, now and at each boot", "DIR");
  options.Text(
      "notify", &wishes.notify,
      "When the cluster's health changes, send mail to mailto:ADDRESS, call the webhook at https://..., or run this program; see 'shoal monitor'",
      "TARGET");
  options.Text("metadata", &wishes.metadata,
               "Directory for the metadata, if this machine runs a metaserver (default: /var/lib/shoal/metaserver)",
               "DIR");
  options.Flag("no-standby", &wishes.no_standby, "Neither run a standby metaserver here, nor enable standbys");
  options.List("meta", &wishes.meta, "A metaserver's address, if none in the key file answers", "HOST[:PORT]");
  options.Flag("n,dry-run", &wishes.dry_run, "Only show the plan");
  options.Epilogue(
      "The first server:  shoal setup --new 10.0.0.1 /disk1/shoal\n"
      "Further servers:   ssh m1 cat /etc/shoal/cluster.key | shoal setup /disk1/shoal\n"
      "A client:          ssh m1 shoal key client NAME | shoal setup --mount /mnt/shoal\n"
      "With only --mount or --notify, it starts no server. It replaces no key, setting or data, and can be repeated.");
}

}  // namespace
}  // namespace setup

int RunSetup(const Arguments& arguments) {
  Command command("setup",
                  "Makes this machine a server or a client: installs the key, adds settings, and starts the units.");
  setup::Wishes wishes;
  DeclareWishes(command.options(), wishes);
  if (auto exit = command.Parse(arguments)) return *exit;
  if (std::ranges::count(arguments, "") > 0) return command.Fail(Failure::Usage("an argument is empty"));
  if (geteuid() != 0)
    return command.Fail(Error{ErrorCode::kAccessDenied, "this needs root"},
                        "run it with sudo; to try Shoal without root: shoal dev start");
  wishes.founds = command.options().Given("new");
  for (std::string& path : wishes.data) path = AbsolutePath(path);
  for (std::string& path : wishes.ssd) path = AbsolutePath(path);
  for (std::string* path : {&wishes.metadata, &wishes.mount}) *path = AbsolutePath(*path);
  umask(022);
  setup::Plan plan{.command = command, .cluster = {.key = kDefaultKey, .patience = 15s}};
  if (const auto made = MakePlan(plan, wishes); !made) return command.Fail(made.error());
  auto steps = nlohmann::ordered_json::array();
  std::string text = "The plan:\n";
  for (const auto& step : plan.steps) {
    steps.push_back(step.text);
    text += "  " + Printable(step.text) + "\n";
  }
  if (wishes.dry_run) return command.Answer({{"steps", steps}, {"done", false}}, text + "Nothing was changed.\n");
  if (!command.json()) command.Answer({}, text);
  fflush(stdout);
  if (const auto awaited = AwaitLateKey(plan); !awaited) return command.Fail(awaited.error());
  for (const auto& step : plan.steps) {
    if (const auto same = CheckLateKey(plan); !same) return command.Fail(same.error());
    if (const auto done = step.run(); !done) return command.Fail(done.error());
  }
  return command.Answer({{"steps", steps}, {"done", true}, {"advice", plan.advice}}, "Done.\n" + plan.advice);
}

}  // namespace shoal::cli
