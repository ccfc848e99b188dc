// shoal why PATH|CHUNK|SERVER: what happened to it, and because of what.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/proto/events.pb.h"
#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/flush_mounts.h"
#include "tools/cli/walk.h"

namespace shoal::cli {
namespace {

constexpr size_t kChunkDigits = 16;  // as `shoal stat` and the logs write chunks

bool IsChunk(const std::string& what) {
  return what.size() == kChunkDigits && what.find_first_not_of("0123456789abcdefABCDEF") == what.npos;
}

bool IsPath(const std::string& what) {
  return what.starts_with("shoal:") || what.find('/') != what.npos || what == "." || what == "..";
}

// The path, as the question that it is; a local one tells the cluster as well.
Result<pb::WhyRequest> OfPath(const std::string& path, const Options& options, ClientSettings& settings) {
  TRY_ASSIGN(Target target, ResolvePath(path, options, settings));
  return RequestFor<pb::WhyRequest>(target);
}

int Answer(const Command& command, const std::string& what, const pb::WhyResponse& response) {
  nlohmann::ordered_json events = nlohmann::ordered_json::array(), now = nlohmann::ordered_json::array(), object;
  Table table = EventTable();
  for (const pb::Event& event : response.events()) {
    events.push_back(EventJson(event));
    AddEvent(table, event);
  }
  std::string text = fmt::format("{}: {}\n\n", Printable(what), Printable(response.subject()));
  text += table.empty() ? "  no events are recorded\n" : table.Text("  ");
  text += "\nNow:\n";
  for (const std::string& line : response.now()) {
    now.push_back(line);
    text += "  " + Printable(line) + "\n";
  }
  PutName(object, "asked", what);
  object.update({{"subject", response.subject()}, {"events", std::move(events)}, {"now", std::move(now)}});
  return command.Answer(std::move(object), text);
}

}  // namespace

int RunWhy(const Arguments& arguments) {
  ClusterCommand command("why",
                         "Shows what happened to a file, a chunk or a chunkserver, and what caused it, oldest first.");
  std::string what;
  command.options().Argument(
      "PATH|CHUNK|SERVER", &what,
      "shoal:/a/b, or a local path under a mount; a chunk's 16 hexadecimal digits, from 'shoal stat'; or a server's name or number",
      true);
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::WhyRequest request;
  if (IsChunk(what)) {
    request.set_chunk(std::stoull(what, nullptr, 16));
  } else if (IsPath(what)) {
    auto path = OfPath(what, command.options(), command.settings());
    if (!path) return command.Fail(BadPath(path.error()));
    request = *path;
  } else {
    request.set_server(what);
  }
  if (auto exit = command.Connect()) return *exit;
  if (IsPath(what) || access(what.c_str(), F_OK) == 0) FlushMounts(command, command.settings(), what);
  auto response = command.metaserver().Call<pb::WhyResponse>(pb::WHY, request);
  if (!response && !request.server().empty() && access(what.c_str(), F_OK) == 0) {  // a file in this directory
    auto path = OfPath(what, command.options(), command.settings());
    if (path) response = command.metaserver().Call<pb::WhyResponse>(pb::WHY, *path);
  }
  if (!response) return command.Fail(response.error(), request.server().empty() ? "shoal stat PATH" : "shoal servers");
  return Answer(command, what, *response);
}

}  // namespace shoal::cli
