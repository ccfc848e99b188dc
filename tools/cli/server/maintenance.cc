// shoal maintenance SERVER --for 30m: it may be away without its chunks being copied elsewhere.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/proto/servers.pb.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

int RunMaintenance(const Arguments& arguments) {
  ClusterCommand command("maintenance",
                         "Lets a chunkserver be down for a while without repairing its chunks elsewhere.");
  pb::ChangeServerRequest request;
  std::string server;
  Duration duration = std::chrono::minutes(30);
  bool end = false;
  command.options().Argument("SERVER", &server, "Name or number of the server", true);
  command.options().Time("for", &duration, "How long from now, at most 7d");
  command.options().Flag("end", &end, "End the maintenance now");
  command.options().Epilogue(
      "Before you stop the server, run 'shoal safe-to-stop SERVER'. Maintenance ends by itself after the time given.\nFiles written meanwhile get all their copies on other servers.");
  if (auto exit = command.Parse(arguments)) return *exit;
  request.set_change(end ? pb::ChangeServerRequest::END_MAINTENANCE : pb::ChangeServerRequest::BEGIN_MAINTENANCE);
  request.set_server(server);
  request.set_seconds(static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::seconds>(duration).count()));
  const auto done = command.Ask<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request, "shoal servers");
  if (!done) return command.Fail(done.error());
  const pb::ServerNotes& notes = done->servers(0);
  nlohmann::ordered_json object{{"server", notes.server()}, {"name", notes.name()}, {"maintenance_until", nullptr}};
  if (!notes.maintenance_ns()) {
    return command.Answer(
        std::move(object),
        fmt::format("{} is not in maintenance. If it stays down, its chunks are copied elsewhere.\n", notes.name()));
  }
  std::string until = FormatTime(notes.maintenance_ns()).substr(0, 19) + "Z";  // whole seconds
  object["maintenance_until"] = until;
  return command.Answer(
      std::move(object),
      fmt::format(
          "{} may be down until {} ({}) without its chunks being copied elsewhere.\n  next: shoal safe-to-stop {}\n",
          notes.name(), until, FormatDuration(duration), Quoted(server)));
}

}  // namespace shoal::cli
