// shoal meta standby force NAME: makes one metaserver the primary although etcd has lost its majority.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/report/standbys.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/meta/members.h"

namespace shoal::cli {

int RunMetaStandbyForce(const Arguments& arguments) {
  ClusterCommand command("meta standby force",
                         "Makes one metaserver the primary, with a new etcd, when the old one has no majority.");
  std::string name;
  bool others_are_gone = false;
  command.options().Argument("NAME", &name, "Name of the metaserver that is to be the primary", true);
  command.options().Flag("others-are-gone", &others_are_gone,
                         "The metaservers that do not answer are switched off, and not only cut off");
  command.options().Epilogue(
      "For the last survivor, and for when etcd's data is lost on most machines. It refuses where changes would be missing, and says what to do then. The others become standbys again when they return.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto views = AskMembers(command.settings(), command.verb());
  if (!views) return command.Fail(views.error());
  const auto chosen =
      std::ranges::find(*views, name, [](const MemberView& view) { return view.self().member().name(); });
  if (chosen == views->end() || name.empty())
    return command.Fail(Error{ErrorCode::kNotFound, fmt::format("no metaserver '{}' answers", name)},
                        "shoal meta standby status");
  if (const auto objection = meta::standby::ObjectionToForce(*chosen, *views, others_are_gone))
    return command.Fail(objection->error, objection->next);
  auto metaserver = MetaConnection::ConnectTo(command.settings(), command.verb(), chosen->address);
  if (!metaserver) return command.Fail(metaserver.error());
  pb::ChangeStandbysRequest request;
  request.set_change(pb::ChangeStandbysRequest::FORCE);
  const auto forced = (*metaserver)->Call<pb::ChangeStandbysResponse>(pb::CHANGE_STANDBYS, request);
  if (!forced) return command.Fail(forced.error(), "shoal meta standby status");
  command.settings().patience = 30s;
  const auto status = AwaitMembers(command.settings(), command.verb(), [](const auto& told) { return told.serves(); });
  if (!status) return command.Fail(status.error());
  return command.Answer(StandbysJson(*status),
                        fmt::format("{} is the primary.\n\n{}", Printable(name), StandbysText(*status)));
}

}  // namespace shoal::cli
