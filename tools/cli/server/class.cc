// shoal class SERVER LABEL: sets a chunkserver's storage class, such as ssd or hdd.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>
#include <set>

#include "common/cluster/class_label.h"
#include "common/proto/meta.pb.h"
#include "common/proto/servers.pb.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// Returns a warning if no other server has this server's new storage class, since the name may be a typo. The intended
// class would then have one server fewer, which could force an erasure code with fewer parts there.
std::string NoteOnNewClass(MetaConnection& metaserver, const pb::ServerNotes& labelled) {
  const auto all = metaserver.ServersWithoutDisks();
  if (!all) return "";
  std::set<std::string> others;
  for (const pb::ServerStatus& server : all->servers()) {
    if (server.id() != labelled.server() && !server.storage_class().empty()) others.insert(server.storage_class());
  }
  if (labelled.storage_class().empty() || others.empty() || others.contains(labelled.storage_class())) return "";
  return fmt::format("No other server has that class; the others have: {}.\n", fmt::join(others, ", "));
}

}  // namespace

int RunClass(const Arguments& arguments) {
  ClusterCommand command("class", "Sets the class of a chunkserver, such as ssd or hdd. Policies place data by class.");
  std::string server, label;
  bool reset = false;
  command.options().Argument("SERVER", &server, "Name or number of the server", true);
  command.options().Argument("LABEL", &label, "Name of the class; overrides the server's own configuration", false);
  command.options().Flag("reset", &reset, "Use the class of the server's own configuration again");
  command.options().Epilogue(
      "Each class is rebalanced by itself. To use one: shoal policy set PATH --hot ssd --cold hdd");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (label.empty() != reset) return command.Fail(Failure::Usage("give either the label of a class, or --reset"));
  if (Status valid = CheckClassLabel(label); !valid) return command.Fail(Failure::Usage(valid.error().message));
  pb::ChangeServerRequest request;
  request.set_change(pb::ChangeServerRequest::SET_CLASS);
  request.set_server(server);
  request.set_storage_class(label);
  const auto changed = command.Ask<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request, "shoal servers");
  if (!changed) return command.Fail(changed.error());
  const pb::ServerNotes& now = changed->servers(0);
  const std::string in = now.storage_class().empty() ? "no class" : fmt::format("class '{}'", now.storage_class());
  return command.Answer(
      {{"server", now.server()},
       {"name", now.name()},
       {"class", now.storage_class()},
       {"class_label", now.class_label()}},
      fmt::format("{} is in {}{}.\n{}", now.name(), in, reset ? ", as its own configuration says" : "",
                  command.json() ? "" : NoteOnNewClass(command.metaserver(), now)));
}

}  // namespace shoal::cli
