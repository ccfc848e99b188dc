// shoal remove SERVER: a chunkserver that will not come back is forgotten.
#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/daemon/child.h"
#include "common/proto/servers.pb.h"
#include "common/report/table.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// Asks again while the server's lease may still run. That is so for some seconds after it has stopped, or after the
// metaserver has started.
std::expected<pb::ChangeServerResponse, Failure> Remove(ClusterCommand& command,
                                                        const pb::ChangeServerRequest& request) {
  for (ProgressTimeout timeout(60s);; std::this_thread::sleep_for(200ms)) {
    auto done = command.Ask<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request, "shoal servers");
    if (done || done.error().code != ErrorName(ErrorCode::kNotReady) || timeout.over()) return done;
    timeout.Say([] { return "the chunkserver's lease to run out"; });
  }
}

}  // namespace

int RunRemove(const Arguments& arguments) {
  ClusterCommand command(
      "remove", "Removes a chunkserver from the cluster for good. It must be empty, or dead and no longer needed.");
  pb::ChangeServerRequest request;
  std::string server;
  bool force = false;
  command.options().Argument("SERVER", &server, "Name or number of the server", true);
  command.options().Flag("force", &force,
                         "Remove a dead server although it holds copies; chunks without another copy are lost");
  command.options().Epilogue(
      "To empty a server that is in use, run 'shoal drain SERVER --wait'.\nExit status: 0 the server is removed, 1 it is still needed.");
  if (auto exit = command.Parse(arguments)) return *exit;
  request.set_change(pb::ChangeServerRequest::REMOVE);
  request.set_server(server);
  request.set_force(force);
  const auto done = Remove(command, request);
  if (!done) return command.Fail(done.error());
  const pb::ServerNotes& removed = done->servers(0);
  std::string text;
  if (done->servers_size() > 1) {  // another has its name, and most likely its paths
    text = fmt::format("Removed {} (number {}). Number {}, of the same name, stays.\n", removed.name(),
                       removed.server(), done->servers(1).server());
  } else if (done->replicas()) {
    text = fmt::format("Removed {}. Its data directories may hold the last good copies: keep them for now.\n",
                       removed.name());
  } else {
    text = fmt::format("Removed {}. To add it again, give it a new data directory.\n", removed.name());
  }
  if (done->replicas()) {
    text += fmt::format("{} had a copy there: {} lost, {} to be copied elsewhere.\n", Count(done->replicas(), "chunk"),
                        done->chunks_lost(), done->chunks_short());
  }
  if (done->chunks_lost()) text += "To list the files that are lost: shoal fsck\n";
  return command.Answer({{"server", done->servers(0).server()},
                         {"name", done->servers(0).name()},
                         {"replicas", done->replicas()},
                         {"chunks_lost", done->chunks_lost()},
                         {"chunks_short", done->chunks_short()}},
                        text);
}

}  // namespace shoal::cli
