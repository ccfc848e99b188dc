// shoal meta standby readdress ADDRESS...: tells the metaservers their new addresses, so that they find each other
// again.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/cluster/contact.h"
#include "common/daemon/server_main.h"
#include "common/report/standbys.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/meta/members.h"

namespace shoal::cli {
namespace {

// Builds the READDRESS request. Asks the metaserver at each new address for its identity, so that no address is
// assigned to the wrong one.
std::expected<pb::ChangeStandbysRequest, Failure> FindMoved(ClusterCommand& command,
                                                            const std::vector<std::string>& addresses) {
  pb::ChangeStandbysRequest request;
  request.set_change(pb::ChangeStandbysRequest::READDRESS);
  for (const std::string& text : addresses) {
    const Result<Address> address = ParseAddressOption("ADDRESS", text, kMetaPort);
    if (!address) return Fail(Failure::Usage(address.error().message));
    ClientSettings there = command.settings();
    there.meta = {text};
    TRY_ASSIGN(const MemberView view, AskOne(there, command.verb(), *address));
    if (view.status.members().empty())
      return Fail(Failure::Usage("the metaserver has no standbys, and needs no such command",
                                 "put its new address into the key files"));
    pb::MemberRecord member = view.self().member();
    const std::string before = Address::Parse(member.address(), kMetaPort).value_or(Address()).host;
    if (IsEveryAddress(address->host) || IsLoopback(address->host) != IsLoopback(before))
      return Fail(Failure::Usage(text + " does not lead the other metaservers to " + member.name()));
    if (std::ranges::count(request.moved(), member.id(), &pb::MemberRecord::id) > 0)
      return Fail(Failure::Usage(member.name() + " is named twice"));
    member.set_address(address->ToString());
    *request.add_moved() = member;
  }
  return request;
}

std::expected<pb::StandbyStatusResponse, Failure> Readdress(ClusterCommand& command,
                                                            const std::vector<std::string>& addresses) {
  TRY_ASSIGN(const pb::ChangeStandbysRequest request, FindMoved(command, addresses));
  ClientSettings& settings = command.settings();
  settings.meta = addresses;
  TRY_ASSIGN(const std::vector<MemberView> views, AskMembers(settings, command.verb()));
  for (const MemberView& view : views) {
    TRY_ASSIGN(const auto member, MetaConnection::ConnectTo(settings, command.verb(), view.address));
    const auto told = member->Call<pb::ChangeStandbysResponse>(pb::CHANGE_STANDBYS, request);
    if (!told)
      return Fail(Failure::Of(told.error(), "see to " + view.self().member().name() + ", and repeat the command"));
  }
  settings.patience = 60s;
  return AwaitMembers(settings, command.verb(), [&request](const pb::StandbyStatusResponse& status) {
    return std::ranges::all_of(status.members(), [&request](const pb::MemberStatus& one) {
      const auto moved = std::ranges::find(request.moved(), one.member().id(), &pb::MemberRecord::id);
      return moved == request.moved().end() ||
             (moved->address() == one.member().address() && one.state() != pb::MemberStatus::AWAY);
    });
  });
}

}  // namespace

int RunMetaStandbyReaddress(const Arguments& arguments) {
  ClusterCommand command("meta standby readdress", "Tells the metaservers the new addresses of some or all of them.");
  std::vector<std::string> addresses;
  command.options().Arguments("ADDRESS", &addresses, "HOST[:PORT] at which a metaserver now runs", true);
  command.options().Epilogue("It also works while none serves. Most of the metaservers must be running.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const auto status = Readdress(command, addresses);
  if (!status) return command.Fail(status.error());
  return command.Answer(
      StandbysJson(*status),
      StandbysText(*status) +
          "\nPut the new addresses into the key files and /etc/fstab. Restart the chunkservers and mounts that know none of them.\n");
}

}  // namespace shoal::cli
