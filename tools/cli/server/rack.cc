// shoal rack SERVER LABEL: in which rack a chunkserver stands.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/proto/servers.pb.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// Placement takes two racks for two machines, so the servers of one machine need the same label.
std::string NoteOnOtherRacks(MetaConnection& metaserver, uint32_t id) {
  const auto all = metaserver.ServersWithoutDisks();
  if (!all) return "";
  const auto changed = std::ranges::find(all->servers(), id, &pb::ServerStatus::id);
  if (changed == all->servers().end()) return "";
  std::string note;
  for (const pb::ServerStatus& other : all->servers()) {
    if (other.host() != changed->host() || other.rack() == changed->rack()) continue;
    note +=
        fmt::format("{} is on the same machine, but not in that rack. Give it the same label, too.\n", other.name());
  }
  return note;
}

}  // namespace

int RunRack(const Arguments& arguments) {
  ClusterCommand command("rack", "Sets the rack of a chunkserver. Copies of a chunk are spread over racks.");
  pb::ChangeServerRequest request;
  std::string server, label;
  bool reset = false;
  command.options().Argument("SERVER", &server, "Name or number of the server", true);
  command.options().Argument("LABEL", &label, "Name of the rack; overrides the server's own configuration", false);
  command.options().Flag("reset", &reset, "Use the rack of the server's own configuration again");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (label.empty() != reset) return command.Fail(Failure::Usage("give the rack's label, or --reset"));
  request.set_change(pb::ChangeServerRequest::SET_RACK);
  request.set_server(server);
  request.set_rack(label);
  const auto done = command.Ask<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request, "shoal servers");
  if (!done) return command.Fail(done.error());
  const std::string& name = done->servers(0).name();
  std::string text = reset ? fmt::format("{} is in the rack of its own configuration again.\n", name)
                           : fmt::format("{} is in rack '{}'.\n", name, label);
  text += NoteOnOtherRacks(command.metaserver(), done->servers(0).server());
  return command.Answer(
      {{"server", done->servers(0).server()}, {"name", name}, {"rack_label", done->servers(0).rack_label()}},
      text + "To see which chunks could be spread better now: shoal placement check\n");
}

}  // namespace shoal::cli
