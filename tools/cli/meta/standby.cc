// shoal meta standby status|enable|remove|disable, and shoal meta switch-to.
#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <ranges>

#include "common/base/clock.h"
#include "common/report/standbys.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/meta/members.h"

namespace shoal::cli {
namespace {

constexpr Duration kChangeTimeout = 30s;
constexpr const char* kAlone = "The metaserver has no standbys.";

bool Serves(const pb::StandbyStatusResponse& status) { return status.serves(); }

// Requests `change`, then waits up to `timeout` for a metaserver to serve. Returns that metaserver's status.
std::expected<pb::StandbyStatusResponse, Failure> ChangeAndAwait(ClusterCommand& command,
                                                                 pb::ChangeStandbysRequest::Change change,
                                                                 const std::string& name, Duration timeout) {
  TRY(ChangeMembers(command.settings(), command.verb(), change, name));
  command.settings().patience = timeout;
  return AwaitMembers(command.settings(), command.verb(), Serves);
}

// Builds one status from each metaserver's report on itself, for use when there is no primary. Those that did not
// answer are marked AWAY.
pb::StandbyStatusResponse PutTogether(const std::vector<MemberView>& views) {
  pb::StandbyStatusResponse all = views.front().status;
  for (pb::MemberStatus& member : *all.mutable_members()) {
    const auto own =
        std::ranges::find(views, member.member().id(), [](const auto& view) { return view.status.self(); });
    if (own != views.end()) member = own->self();
    if (own == views.end()) member.set_state(pb::MemberStatus::AWAY);
  }
  return all;
}

std::string NobodyServes(const pb::StandbyStatusResponse& status) {
  const auto answers = [](const pb::MemberStatus& one) { return one.state() != pb::MemberStatus::AWAY; };
  const std::string survivor = std::ranges::count_if(status.members(), answers) == 1
                                   ? Quoted(std::ranges::find_if(status.members(), answers)->member().name())
                                   : "NAME";
  const std::string next =
      status.record_problem().empty()
          ? "A metaserver in sync takes over within seconds. If none of those above is, start those that are away.\n"
            "If they have lost their metadata: shoal meta standby force " +
                survivor
          : fmt::format(
                "etcd has no majority ({}).\nStart the metaservers that are away, and shoal-etcd beside each. If "
                "they are gone for good: shoal meta standby force {}",
                status.record_problem(), survivor);
  return fmt::format("No metaserver is serving.\n{}\n{}\n", StandbysTable(status), next);
}

// Returns advice about metaservers that answer at an address other than their recorded one, or "" if there are none.
std::string MovedText(const std::vector<MemberView>& views) {
  std::string text;
  for (const MemberView& view : views | std::views::filter(HasMoved)) {
    text += fmt::format("{} answers at {}, but not at {}, where the others look for it.\n",
                        Printable(view.self().member().name()), view.address.ToString(),
                        Printable(view.self().member().address()));
  }
  if (text.empty()) return text;
  return "No metaserver is serving.\n" + text +
         "If their machines have new addresses, name all of those: shoal meta standby readdress ADDRESS...\n";
}

// Returns the status text for a metaserver without standbys. Also lists former standbys that are still waiting for a
// primary, because they were down when standbys were disabled.
std::string Alone(const std::vector<MemberView>& views) {
  if (views.size() == 1) return fmt::format("{} To get some: shoal meta standby enable\n", kAlone);
  std::string text = fmt::format("The metaserver at {} has no standbys.\n", views.front().address.ToString());
  for (const MemberView& other : views | std::views::drop(1)) {
    text += fmt::format("{} ({}) is still running as one. If standbys were disabled, stop it.\n",
                        Printable(other.self().member().name()), other.address.ToString());
  }
  return text;
}

}  // namespace

int RunMetaStandbyStatus(const Arguments& arguments) {
  ClusterCommand command("meta standby status", "Shows which metaserver is the primary, and how far the standbys are.");
  command.options().Epilogue(
      "It asks every metaserver, so it also works while none serves.\nExit status: 0 one serves, 1 none does, 3 none answers.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto views = AskMembers(command.settings(), command.verb());
  if (!views) return command.Fail(views.error());
  const pb::StandbyStatusResponse& first = views->front().status;
  if (first.members().empty()) return command.Answer({{"members", nlohmann::ordered_json::array()}}, Alone(*views));
  if (first.serves()) return command.Answer(StandbysJson(first), StandbysText(first));
  const pb::StandbyStatusResponse all = PutTogether(*views);
  const std::string moved = MovedText(*views);
  return command.Answer(StandbysJson(all), moved.empty() ? NobodyServes(all) : moved, kExitNo);
}

int RunMetaStandbyEnable(const Arguments& arguments) {
  ClusterCommand command("meta standby enable",
                         "Makes the metaserver the primary of several, which others can then join.");
  command.options().Epilogue(
      "shoal-etcd must run beside the metaserver: apt install etcd-server; systemctl enable --now shoal-etcd. Programs wait for a moment, and go on.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto status = ChangeAndAwait(command, pb::ChangeStandbysRequest::ENABLE, "", kChangeTimeout);
  if (!status) return command.Fail(status.error());
  if (status->members_size() > 1) return command.Answer(StandbysJson(*status), StandbysText(*status));
  const pb::MemberRecord& first = status->members(0).member();
  return command.Answer(StandbysJson(*status),
                        fmt::format("{} is the primary. On two more machines, with the cluster's key and etcd-server:\n"
                                    "  echo 'join = {}' >>/etc/shoal/metaserver.conf\n"
                                    "  systemctl enable --now shoal-etcd shoal-metaserver\n",
                                    Printable(first.name()), Printable(first.address())));
}

int RunMetaStandbyRemove(const Arguments& arguments) {
  ClusterCommand command("meta standby remove", "Removes a standby metaserver from the cluster.");
  std::string name;
  command.options().Argument("NAME", &name, "Name of the metaserver", true);
  command.options().Epilogue(
      "If it still runs, it ends. A machine that takes the place of a lost one needs no removal when it joins with the same name or address.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto status = ChangeAndAwait(command, pb::ChangeStandbysRequest::REMOVE, name, command.settings().patience);
  if (!status) return command.Fail(status.error());
  return command.Answer(
      StandbysJson(*status),
      fmt::format(
          "Removed {}. It exits if it is running. To add it again, run there: shoal meta set-aside --dir DIR\n\n{}",
          Printable(name), StandbysText(*status)));
}

int RunMetaStandbyDisable(const Arguments& arguments) {
  ClusterCommand command("meta standby disable", "Removes all standbys: the primary goes on alone, without etcd.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto before = AwaitMembers(command.settings(), command.verb(), [](const auto&) { return true; });
  if (!before) return command.Fail(before.error());
  if (before->members().empty()) return command.Answer({{"address", nullptr}}, kAlone);
  if (const auto changed = ChangeMembers(command.settings(), command.verb(), pb::ChangeStandbysRequest::DISABLE);
      !changed)
    return command.Fail(changed.error());
  const pb::MemberRecord left = MemberView{{}, *before}.self().member();
  return command.Answer(
      {{"address", left.address()}},
      fmt::format(
          "{} ({}) is the only metaserver now. The others exit; on their machines: systemctl disable --now shoal-metaserver\n"
          "Everywhere: systemctl disable --now shoal-etcd, and name this address in the key files.\n",
          Printable(left.name()), Printable(left.address())));
}

int RunMetaSwitchTo(const Arguments& arguments) {
  ClusterCommand command("meta switch-to",
                         "Makes a standby metaserver the primary, for example before work on the primary's machine.");
  std::string name;
  command.options().Argument("NAME", &name, "Name of a metaserver that is in sync", true);
  command.options().Epilogue("Programs wait for a moment, and go on. A primary that is stopped hands over by itself.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const SteadyTime began = Now();
  const auto status = ChangeAndAwait(command, pb::ChangeStandbysRequest::SWITCH, name, kChangeTimeout);
  if (!status) return command.Fail(status.error());
  const double seconds = std::chrono::duration<double>(Now() - began).count();
  const std::string primary = MemberView{{}, *status}.self().member().name();
  if (primary != name) {
    return command.Fail(Error{ErrorCode::kUnavailable, fmt::format("{} has taken over instead of {}", primary, name)},
                        "look into the log of " + name);
  }
  return command.Answer({{"primary", name}, {"took_seconds", seconds}},
                        fmt::format("{} is the primary, after {:.2f} s.\n", Printable(name), seconds));
}

}  // namespace shoal::cli
