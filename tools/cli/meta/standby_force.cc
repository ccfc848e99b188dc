// shoal meta standby force NAME: one metaserver goes on, though etcd has no majority.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/report/standbys.h"
#include "tools/cli/meta/connection.h"
#include "tools/cli/meta/members.h"

namespace shoal::cli {
namespace {

std::pair<uint64_t, uint64_t> LogEnd(const MemberView& view) {
  return {view.status.log_end().term(), view.status.log_end().txn()};
}

// The names of those that do not answer, with commas.
std::string Silent(const MemberView& chosen, const std::vector<MemberView>& views) {
  std::string names;
  for (const pb::MemberStatus& one : chosen.status.members()) {
    if (std::ranges::count(views, one.member().id(), [](const auto& view) { return view.status.self(); }) == 0)
      names += (names.empty() ? "" : ", ") + one.member().name();
  }
  return names;
}

// Ids that it would give again may be in use. Only a restore is safe from that.
Failure MayLack(const std::string& name, const std::string& why) {
  return Failure::Of(
      {ErrorCode::kStale, fmt::format("{} may lack changes that were acknowledged: {}", name, why)},
      "if possible, start one of the others. To go on without those changes, and mount again everywhere, stop this "
      "metaserver and run on its machine: shoal meta backup FILE --dir DIR; shoal meta restore FILE --to DIR --move-aside");
}

// What stands against it.
std::optional<Failure> Objection(const MemberView& chosen, const std::vector<MemberView>& views, bool others_are_gone) {
  const std::string& name = chosen.self().member().name();
  if (chosen.status.serves()) return std::nullopt;  // it has everything, and nobody else serves
  for (const MemberView& other : views) {
    const std::string& its = other.self().member().name();
    if (other.status.members().empty()) {
      return Failure::Of(
          {ErrorCode::kNotPermitted,
           fmt::format("the metaserver at {} is serving without standbys, so there would be two primaries",
                       other.address.ToString())},
          "shoal meta standby status");
    }
    if (other.status.serves())
      return Failure::Of({ErrorCode::kStale, its + " is the primary, so there is nothing to force"},
                         "shoal meta standby status");
    if (LogEnd(other) > LogEnd(chosen)) {
      return Failure::Of({ErrorCode::kStale, fmt::format("{} has more of the metadata than {}", its, name)},
                         "shoal meta standby force " + Quoted(its));
    }
  }
  for (const MemberView& other : views) {
    if (other.self().condition().gone_back())
      return MayLack(name, fmt::format("the directory of {} is older than it was", other.self().member().name()));
  }
  const std::string silent = Silent(chosen, views);
  if (silent.empty()) return std::nullopt;
  const uint64_t has = chosen.status.log_end().txn(), known = chosen.status.witnessed_txn();
  if (known > has)
    return MayLack(name,
                   fmt::format("its log ends at transaction {}, but clients or chunkservers know of {}", has, known));
  if (chosen.self().condition().verifying())
    return Failure::Of({ErrorCode::kBusy, name + " is still checking its metadata for damage"}, "try again later");
  if (chosen.self().state() != pb::MemberStatus::IN_SYNC && chosen.self().state() != pb::MemberStatus::PRIMARY)
    return MayLack(name, "it was not in sync");
  if (known == 0) return MayLack(name, "no client or chunkserver has told it how far the last primary was");
  if (others_are_gone) return std::nullopt;
  return Failure::Of(
      {ErrorCode::kNotPermitted,
       fmt::format(
           "no answer from {}. If they are only cut off from here, there would be two primaries, and all that is "
           "done through them would be lost. {} has all that its clients and chunkservers know of",
           silent, name)},
      fmt::format("make sure that they are switched off, and stay so until they can reach {0}; then run: shoal meta "
                  "standby force {0} --others-are-gone",
                  Quoted(name)));
}

}  // namespace

int RunMetaStandbyForce(const Arguments& arguments) {
  Command command("meta standby force",
                  "Makes one metaserver the primary, with a new etcd, when the old one has no majority.");
  ClientSettings settings;
  std::string name;
  bool others_are_gone = false;
  settings.Declare(command.options());
  command.options().Argument("NAME", &name, "Name of the metaserver that is to be the primary", true);
  command.options().Flag("others-are-gone", &others_are_gone,
                         "The metaservers that do not answer are switched off, and not only cut off");
  command.options().Epilogue(
      "For the last survivor, and for when etcd's data is lost on most machines. It refuses where changes would be missing, and says what to do then. The others become standbys again when they return.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto views = AskMembers(settings, command.verb());
  if (!views) return command.Fail(views.error());
  const auto chosen =
      std::ranges::find(*views, name, [](const MemberView& view) { return view.self().member().name(); });
  if (chosen == views->end() || name.empty())
    return command.Fail(Error{ErrorCode::kNotFound, fmt::format("no metaserver '{}' answers", name)},
                        "shoal meta standby status");
  if (const auto objection = Objection(*chosen, *views, others_are_gone)) return command.Fail(*objection);
  auto metaserver = MetaConnection::ConnectTo(settings, command.verb(), chosen->address);
  if (!metaserver) return command.Fail(metaserver.error());
  pb::ChangeStandbysRequest request;
  request.set_change(pb::ChangeStandbysRequest::FORCE);
  const auto forced = (*metaserver)->Call<pb::ChangeStandbysResponse>(pb::CHANGE_STANDBYS, request);
  if (!forced) return command.Fail(forced.error(), "shoal meta standby status");
  settings.patience = 30s;
  const auto status = AwaitMembers(settings, command.verb(), [](const auto& told) { return told.serves(); });
  if (!status) return command.Fail(status.error());
  return command.Answer(StandbysJson(*status),
                        fmt::format("{} is the primary.\n\n{}", Printable(name), StandbysText(*status)));
}

}  // namespace shoal::cli
