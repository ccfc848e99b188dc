// The part of `shoal setup` that configures and starts servers. The first three machines run metaservers. The second
// machine's metaserver waits to join until the third exists, because with only two, the failure of either would stop
// the file system.
#include <fmt/format.h>
#include <unistd.h>

#include <ranges>
#include <thread>

#include "common/cluster/states.h"
#include "common/daemon/child.h"
#include "common/daemon/server_main.h"
#include "common/os/host_name.h"
#include "common/proto/events.pb.h"
#include "common/proto/servers.pb.h"
#include "common/report/standbys.h"
#include "common/rpc/resolver.h"
#include "metaserver/db/state_db.h"
#include "metaserver/standby/member_file.h"
#include "tools/cli/meta/connection.h"
#include "tools/cli/meta/members.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

constexpr int kMetaserversWanted = 3;

bool IsLive(const pb::ServerStatus& server) { return StateIn(server) == ServerState::kLive; }

// The cluster's state as seen from this machine.
struct Sight {
  pb::Overview overview;
  std::string own_host;  // the host address at which other machines reach this one
  std::vector<Address> metaservers;

  // Returns the hosts that have a live chunkserver, in the order in which they joined the cluster.
  std::vector<std::string> Machines() const {
    std::vector<std::string> hosts;
    for (const pb::ServerStatus& server : overview.status().servers()) {
      if (IsLive(server) && std::ranges::count(hosts, HostIn(server.address())) == 0)
        hosts.push_back(HostIn(server.address()));
    }
    return hosts;
  }
  // Returns whether this machine should run a metaserver. If standby metaservers are not enabled yet, it should if it
  // is among the first three machines that joined. If they are, it should if there are fewer than three metaservers, or
  // if one of them already has this machine's name or address.
  bool HasRoom() const {
    const auto& members = overview.standbys().members();
    const std::vector<std::string> machines = Machines();
    if (members.empty()) return std::ranges::find(machines, own_host) - machines.begin() < kMetaserversWanted;
    return members.size() < kMetaserversWanted || std::ranges::any_of(members, [this](const pb::MemberStatus& one) {
             return one.member().name() == HostName() || HostIn(one.member().address()) == own_host;
           });
  }
};

std::expected<Sight, Failure> LookAround(const Plan& plan) {
  TRY_ASSIGN(const auto metaserver, MetaConnection::Connect(plan.cluster, "setup"));
  const Result<pb::TopResponse> top = AskOverview(*metaserver, true);
  if (!top) return Fail(NoAnswer(top.error(), plan.cluster));
  Sight sight{top->overview(), metaserver->local_host(), plan.key.meta};
  AddMembers(*metaserver, &sight.metaservers);
  return sight;
}

// If the cluster is waiting for a dead chunkserver after a restore of the metadata, returns text that names the server
// and says how to remove it. Otherwise returns an empty string.
std::string AwaitedAfterRestore(const pb::Overview& overview) {
  if (std::ranges::count(overview.checks(), "RESTORING", &pb::HealthCheck::code) == 0) return "";
  for (const pb::ServerStatus& server : overview.status().servers()) {
    if (StateIn(server) == ServerState::kDead)
      return fmt::format("the backup's chunkserver {}; only if its disks are gone for good: shoal remove {} --force",
                         Printable(server.name()), server.id());
  }
  return "";
}

std::expected<Sight, Failure> AwaitSight(const Plan& plan, const std::string& what, const std::string& next,
                                         const std::function<bool(const Sight&)>& reached) {
  for (ProgressTimeout timeout(60s);; std::this_thread::sleep_for(200ms)) {
    auto sight = LookAround(plan);
    if (sight ? reached(*sight) : timeout.over()) return sight;
    const std::string other = sight ? AwaitedAfterRestore(sight->overview) : "", awaited = other.empty() ? what : other;
    if (timeout.over()) {
      std::string why = "gave up waiting for " + awaited;
      for (const pb::HealthCheck& check : sight->overview.checks() | std::views::take(5))
        why += fmt::format("\n  {}: {}", check.code(), check.text());
      return Fail(OutcomeOf(Fail(ErrorCode::kTimeout, why), next).error());
    }
    for (int i = 0; sight && i < sight->overview.standbys().members_size(); ++i)
      timeout.NoteProgress(sight->overview.standbys().members(i).condition().copied_bytes());
    timeout.Say([&awaited] { return awaited; });
  }
}

std::string NameIn(const SettingsFile& file) { return file.Value("name").empty() ? HostName() : file.Value("name"); }

const pb::ServerStatus* LiveServerNamed(const Sight& sight, const std::string& name) {
  const auto& servers = sight.overview.status().servers();
  const auto found =
      std::ranges::find_if(servers, [&name](const auto& one) { return one.name() == name && IsLive(one); });
  return found == servers.end() ? nullptr : &*found;
}

Outcome AwaitChunkserver(Plan& plan, const SettingsFile& file, const std::string& unit) {
  const std::string name = NameIn(file);
  TRY_ASSIGN(const Sight sight,
             AwaitSight(plan, "the chunkserver to serve", "see 'shoal health' and 'journalctl -u " + unit + "'",
                        [&name](const Sight& now) { return LiveServerNamed(now, name) != nullptr; }));
  const auto& disks = LiveServerNamed(sight, name)->disks();
  for (const std::string& directory : DirectoriesIn(file)) {
    const auto disk = std::ranges::find(disks, directory, &pb::DiskStatus::path);
    if (disk == disks.end())
      plan.advice +=
          fmt::format("The chunkserver uses {} after a restart: shoal safe-to-stop {} && systemctl restart {}\n",
                      directory, Quoted(name), unit);
    else if (StateIn(*disk) == DiskCondition::kFailed)
      return OutcomeOf(Fail(ErrorCode::kIo, disk->reason()), "remove the cause, and restart the chunkserver");
  }
  for (const pb::ServerStatus& old : sight.overview.status().servers()) {
    if (old.name() == name && !IsLive(old))
      plan.advice += fmt::format(
          "An earlier chunkserver had this name. If its disks are gone for good: shoal remove {}\n", old.id());
  }
  return {};
}

// Asks the metaserver to set the chunkserver's storage class to the one in `file`, unless the server already has a
// class. This is needed if the chunkserver was already running when the class was added to its settings file.
Outcome LabelChunkserver(Plan& plan, const SettingsFile& file) {
  TRY_ASSIGN(const Sight sight, LookAround(plan));
  const pb::ServerStatus* server = LiveServerNamed(sight, NameIn(file));
  if (!server || !server->storage_class().empty()) return {};
  pb::ChangeServerRequest request;
  request.set_change(pb::ChangeServerRequest::SET_CLASS);
  request.set_server(std::to_string(server->id()));
  request.set_storage_class(file.Value("class"));
  TRY_ASSIGN(const auto metaserver, MetaConnection::Connect(plan.cluster, "setup"));
  const auto changed = metaserver->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request);
  return OutcomeOf(changed ? Status() : Fail(changed.error()));
}

void StartChunkserver(Plan& plan, const SettingsFile& file, const std::string& unit) {
  plan.Start(unit);
  plan.Add(unit == kSsdUnit ? "wait until the SSD's chunkserver serves" : "wait until the chunkserver serves",
           [&plan, file, unit] { return AwaitChunkserver(plan, file, unit); });
}

// Returns the name, rack and storage class of the chunkserver that `file` configures. With `asks_cluster`, the
// cluster's values take precedence over the file's, because commands may have changed them.
ServerLabels LabelsOf(const Plan& plan, const SettingsFile& file, bool asks_cluster) {
  const auto sight = asks_cluster ? LookAround(plan) : Sight();
  const pb::ServerStatus* server = sight ? LiveServerNamed(*sight, NameIn(file)) : nullptr;
  return {NameIn(file), server && !server->rack().empty() ? server->rack() : file.Value("rack"),
          server && !server->storage_class().empty() ? server->storage_class() : file.Value("class")};
}

// The first three machines that joined the cluster should run metaservers. Returns those of them on which none is
// running or waiting to join, after polling for up to five seconds.
std::vector<std::string> WithoutMetaserver(const Plan& plan, const Sight& sight) {
  std::vector<std::string> hosts = sight.Machines();
  hosts.resize(kMetaserversWanted);
  for (const ProgressTimeout timeout(5s); !hosts.empty() && !timeout.over(); std::this_thread::sleep_for(200ms)) {
    std::erase_if(hosts, [&plan](const std::string& host) {
      const auto answer = AskOne(plan.cluster, "setup", {host, plan.key.meta.front().port});
      // Drop the hosts whose metaserver is running or waiting to join. Standbys are not enabled yet, so a metaserver
      // that already has a member list is left over from before a metadata restore, and does not count.
      return answer ? answer->status.members().empty() : answer.error().code == ErrorName(ErrorCode::kNotReady);
    });
  }
  return hosts;
}

std::string HowToRejoin(const std::string& metadata) {
  return fmt::format(
      "make it a standby, which keeps its metadata in a folder: systemctl stop shoal-metaserver && shoal meta set-aside --dir {} && shoal setup",
      Quoted(metadata));
}

// A metaserver that can't start while another serves the cluster has outdated or damaged metadata.
void StartOwnMetaserver(Plan& plan, const std::string& metadata) {
  plan.Start("shoal-metaserver");
  plan.steps.back().run = [&plan, metadata, start = plan.steps.back().run] {
    Outcome started = start();
    if (!started && !metadata.empty() && LookAround(plan))
      started.error().next =
          "another metaserver serves; unless 'journalctl -u shoal-metaserver' names another cause, " +
          HowToRejoin(metadata);
    return started;
  };
}

// Tries to enable standby metaservers. Returns advice for the user if a prerequisite is missing, or an empty string if
// the caller should go on to wait for the standbys. `metadata` is this machine's directory with metadata, if it has
// one.
std::string EnableStandbys(const Plan& plan, const Sight& sight, const std::string& metadata) {
  if (std::ssize(sight.Machines()) < kMetaserversWanted) return "The third server will bring standby metaservers.\n";
  const std::vector<std::string> hosts = WithoutMetaserver(plan, sight);
  if (const auto now = LookAround(plan); now && !now->overview.standbys().members().empty()) return "";
  // Another metaserver serves, and the one here can't join it with metadata of its own.
  if (!metadata.empty() && std::ranges::contains(hosts, sight.own_host))
    return "This machine has metadata from before a restore, so " + HowToRejoin(metadata) + "\n";
  if (!hosts.empty())
    return fmt::format("There are no standby metaservers yet. See 'shoal health', and run 'shoal setup' on {}.\n",
                       FirstOf(hosts));
  const Outcome enabled = ChangeMembers(plan.cluster, "setup", pb::ChangeStandbysRequest::ENABLE);
  // Ignore errors other than kNotFound: another machine may have enabled standbys at the same time. The caller's wait
  // for the standbys shows whether it worked.
  if (enabled || enabled.error().code != ErrorName(ErrorCode::kNotFound)) return "";
  return "There are no standby metaservers yet. To get them, run 'shoal setup' on the metaserver's machine.\n";
}

// Returns a message that says whether the cluster's files would survive the loss of one machine. Requires that the
// metaservers have enough standbys to survive it.
std::string PromiseOf(const pb::Overview& overview) {
  const auto has = [&overview](auto is) { return std::ranges::any_of(overview.copies(), is); };
  if (overview.status().default_copies() == 1 || has([](const auto& some) { return some.wanted() == 1; }))
    return "The metaserver has standbys, but there are files with only one copy. Before a machine may fail: "
           "shoal replicas set 3 shoal:/ --recursive\n";
  if (has([](const auto& some) { return some.present() < 2; }))
    return "The metaserver has standbys, but files lack copies. A machine may fail once 'shoal status' says that all is "
           "well.\n";
  return "The metaserver has standbys: any one machine may fail.\n";
}

Outcome BringStandbys(Plan& plan, const std::string& metadata) {
  TRY_ASSIGN(const Sight before, AwaitSight(plan, "the metaserver", "", [](const Sight&) { return true; }));
  const bool enables = before.overview.standbys().members().empty();
  const std::string missing = enables ? EnableStandbys(plan, before, metadata) : "";
  plan.advice += missing;
  if (!missing.empty()) return {};
  const auto is_settled = [](const pb::MemberStatus& one) {
    const bool current = one.state() == pb::MemberStatus::PRIMARY || one.state() == pb::MemberStatus::IN_SYNC;
    return one.state() == pb::MemberStatus::AWAY ? one.silent_ms() > 5000
                                                 : current && one.condition().etcd_problem().empty();
  };
  TRY_ASSIGN(const Sight after,
             AwaitSight(plan, "the standbys to be in sync", "see 'shoal meta standby status'", [&](const Sight& now) {
               const auto& members = now.overview.standbys().members();
               return (!enables || members.size() >= kMetaserversWanted) && std::ranges::all_of(members, is_settled);
             }));
  const std::string weakness = WhyOneFailureStops(after.overview.standbys());
  plan.advice += weakness.empty() ? PromiseOf(after.overview)
                                  : "One more failure can still stop the file system, as " + weakness + ".\n";
  return {};
}

std::expected<Sight, Failure> FirstLook(const Plan& plan, const SettingsFile& chunkserver) {
  auto sight = LookAround(plan);
  if (!sight) {
    if (sight.error().code == ErrorName(ErrorCode::kUnavailable))
      sight.error().next +=
          ". If another metaserver runs, name it with --meta HOST. Only if all have lost their metadata: 'shoal key install', 'shoal meta restore --from-cluster', and this command again";
    return sight;
  }
  const pb::ServerStatus* namesake = LiveServerNamed(*sight, NameIn(chunkserver));
  if (namesake && chunkserver.Value("advertise").empty() && !IsThisMachine(HostIn(namesake->address())))
    return Refusal(
        fmt::format("the server at {} is called {}, too", namesake->address(), namesake->name()),
        "give this machine a name of its own: hostnamectl set-hostname NAME; if a clone has taken its place, on the clone: systemctl disable --now shoal-chunkserver");
  return sight;
}

// Plans the steps that start a standby metaserver here. Only the first three machines to join need one, and machines
// that are set up at the same time learn their order only after their chunkservers have joined. So the need is checked
// again when the steps run.
Outcome PlanStandby(Plan& plan, const Sight& sight, const std::vector<std::string>& directory, SettingsFile file) {
  Plan own{.command = plan.command};
  TRY(PlanDirectories(own, "metaserver", directory, &file));
  std::vector<Address> others = sight.metaservers;
  std::erase_if(others, [&sight](const Address& one) { return one.host == sight.own_host; });
  if (others.empty())
    return Refusal("the metaserver runs on this machine, but not from " + file.Value("data"), "add --no-standby");
  if (file.Value("join").empty()) file.Add("join", Address::ToString(others));
  if (file.Value("wait-to-join").empty()) file.Add("wait-to-join", "true");
  own.Save(file);
  own.Start("shoal-etcd");
  own.Start("shoal-metaserver");
  const auto wanted = std::make_shared<bool>();
  plan.Add("unless three other machines run metaservers by then:", [&plan, wanted]() -> Outcome {
    TRY_ASSIGN(const Sight now, AwaitSight(plan, "the metaserver", "", [](const Sight&) { return true; }));
    *wanted = now.HasRoom();
    return {};
  });
  for (const Plan::Step& step : own.steps)
    plan.Add("  " + step.text, [run = step.run, wanted] { return *wanted ? run() : Outcome(); });
  // Add this machine to the metaserver addresses in its key file, so that programs here can still reach the cluster if
  // the first metaserver's machine is gone.
  const Address here{sight.own_host, others.front().port};
  if (std::ranges::count(plan.key.meta, here) == 0) plan.key.meta.push_back(here);
  return {};
}

bool IsInstalled(const std::string& program) { return RunChild({program, "--version"}, 60s, program).has_value(); }

}  // namespace

Outcome PlanServer(Plan& plan, const ServerWishes& wishes) {
  if (!IsInstalled(Program("shoal-chunkserver")))
    return Refusal("shoal-chunkserver is not installed", "install all of Shoal's packages");
  TRY_ASSIGN(SettingsFile chunkserver, LoadSettings("chunkserver"));
  TRY_ASSIGN(SettingsFile metaserver, LoadSettings("metaserver"));
  TRY(PlanDirectories(plan, "chunkserver", wishes.data, &chunkserver));
  WarnOfMixedDisks(plan, chunkserver);
  const std::vector<std::string> directory(wishes.metadata.empty() ? 0 : 1, wishes.metadata);
  const std::string metadata = directory.empty() ? metaserver.Value("data") : wishes.metadata;
  const bool has_metadata =
      !metadata.empty() && (meta::HasState(metadata) || meta::standby::IsMember(RealFiles(), metadata));
  const std::string own_metadata = has_metadata ? metadata : "";
  TRY_ASSIGN(SettingsFile ssd, LoadSettings(kSsdSettings));
  const bool has_ssd = !wishes.ssd.empty() || !ssd.Value("data").empty();
  if (has_ssd) {
    const bool may_have_metadata = wishes.founds || has_metadata || !wishes.no_standby;
    // Ask the cluster for the chunkserver's rack and storage class only if --ssd was given. Otherwise they are not
    // needed, and the cluster may be down until this command has started it.
    const bool asks = !wishes.ssd.empty() && (!wishes.founds || has_metadata);
    TRY(PlanSsd(plan, wishes, LabelsOf(plan, chunkserver, asks), may_have_metadata ? metadata : "", &chunkserver,
                &ssd));
  }
  plan.Save(chunkserver);
  plan.Save(ssd);
  std::vector<std::string> all_data = DirectoriesIn(chunkserver);
  std::ranges::move(DirectoriesIn(ssd), std::back_inserter(all_data));
  for (const std::string& one : all_data) {
    if ((metadata + "/").starts_with(one + "/") || (!metadata.empty() && one.starts_with(metadata + "/")))
      return Refusal("the metadata and the chunks can't share " + one, "name two directories side by side");
    if (wishes.founds && !has_metadata && access((one + "/identity").c_str(), F_OK) == 0)
      return Refusal(one + " has the data of a cluster, which a new one would not use",
                     "leave out --new, and give that cluster's key on standard input; or name a new directory");
  }
  std::optional<Sight> sight;
  if (!wishes.founds && !has_metadata) {
    TRY_ASSIGN(sight, FirstLook(plan, chunkserver));
    plan.key.meta = sight->metaservers;
  }
  const bool standbys = !wishes.no_standby && !plan.key.meta.empty() && (!sight || sight->HasRoom());
  if ((standbys || !sight) && !IsInstalled(Program("shoal-metaserver")))
    return Refusal("shoal-metaserver is not installed", sight ? "install it, or add --no-standby" : "install it");
  if (standbys && !IsInstalled("etcd"))
    return Refusal("etcd is not installed, and standby metaservers need it",
                   "apt install etcd-server, or add --no-standby");
  if (!sight) {
    TRY(PlanDirectories(plan, "metaserver", directory, &metaserver));
    plan.Save(metaserver);
    if (standbys) plan.Start("shoal-etcd");
    StartOwnMetaserver(plan, standbys ? own_metadata : "");
  }
  StartChunkserver(plan, chunkserver, "shoal-chunkserver");
  if (!wishes.ssd.empty())
    plan.Add("give it the class " + chunkserver.Value("class"),
             [&plan, chunkserver] { return LabelChunkserver(plan, chunkserver); });
  if (has_ssd) StartChunkserver(plan, ssd, kSsdUnit);
  if (standbys && sight) {
    TRY(PlanStandby(plan, *sight, directory, metaserver));
  }
  if (standbys)
    plan.Add("if there are three servers, enable standbys, and wait for them",
             [&plan, own_metadata] { return BringStandbys(plan, own_metadata); });
  for (int i = 0; sight && !sight->HasRoom() && i < sight->overview.standbys().members_size(); ++i) {
    const pb::MemberStatus& one = sight->overview.standbys().members(i);
    if (one.state() == pb::MemberStatus::AWAY)
      plan.advice += fmt::format(
          "If the metaserver {0} is gone for good, this machine can take its place: shoal meta standby remove {0} && shoal setup\n",
          Quoted(one.member().name()));
  }
  return {};
}

}  // namespace shoal::cli::setup
