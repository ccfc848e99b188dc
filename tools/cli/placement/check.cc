// shoal placement check [PATH]: which chunks could be spread better?
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/base/limits.h"
#include "common/erasure/shape.h"
#include "common/proto/servers.pb.h"
#include "common/report/values.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/walk.h"

namespace shoal::cli {
namespace {

std::string SpreadText(const pb::PlacedChunk& chunk) {
  if (const Shape shape{chunk.k(), chunk.m()}) {
    return chunk.most_on_host() > 1
               ? fmt::format("{} with {} parts on one host", shape.ToString(), chunk.most_on_host())
               : fmt::format("{} with {} parts in one rack", shape.ToString(), chunk.most_in_rack());
  }
  return fmt::format("in {} of {}, on {} of {}", chunk.racks(), Count(chunk.racks_possible(), "rack"), chunk.hosts(),
                     Count(chunk.hosts_possible(), "host"));
}

}  // namespace

int RunPlacementCheck(const Arguments& arguments) {
  ClusterCommand command("placement check",
                         "Lists the chunks whose copies or parts could be spread better over racks and hosts.");
  std::string path;
  uint32_t limit = 20;
  command.options().Argument("PATH", &path, "shoal:/a/b, or a local path under a mount (default: everything)", false);
  command.options().Number("list", &limit, "List at most N chunks");
  command.options().Epilogue(
      "Rebalancing corrects this in the background.\nExit status: 0 all chunks are spread well, 1 some are not.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (auto exit = command.ConnectFor(path)) return *exit;
  pb::CheckPlacementRequest request;
  *request.mutable_walk() = RequestFor<pb::WalkRequest>(command.target());
  nlohmann::ordered_json found = nlohmann::ordered_json::array();
  std::string list;
  ProgressLine progress(!command.json());
  auto last = WalkAll<pb::CheckPlacementResponse>(
      command.metaserver(), pb::CHECK_PLACEMENT, request, [&](const pb::CheckPlacementResponse& part) {
        for (const pb::PlacedChunk& chunk : part.found()) {
          if (found.size() >= limit) break;
          std::string name = JoinPath(command.target().shown, chunk.path());
          nlohmann::ordered_json one;
          PutName(one, "path", name);
          one.update({{"inode", chunk.inode()},
                      {"offset_bytes", chunk.index() * kChunkSize},
                      {"chunk", chunk.chunk()},
                      {"servers", std::vector<uint32_t>(chunk.servers().begin(), chunk.servers().end())},
                      {"racks", chunk.racks()},
                      {"racks_possible", chunk.racks_possible()},
                      {"hosts", chunk.hosts()},
                      {"hosts_possible", chunk.hosts_possible()}});
          if (const Shape shape{chunk.k(), chunk.m()}) {
            one.update({{"code", shape.ToString()},
                        {"most_in_rack", chunk.most_in_rack()},
                        {"most_on_host", chunk.most_on_host()}});
          }
          found.push_back(std::move(one));
          list += fmt::format("  {} at {}: {}\n", Printable(name), chunk.index() * kChunkSize, SpreadText(chunk));
        }
        progress.Show(fmt::format("{} checked, {} found", Count(part.chunks(), "chunk"), part.chunks_found()));
      });
  progress.Clear();
  if (!last) return command.FailAtTarget(last.error(), "shoal status");
  std::string text = last->chunks_found() == 0
                         ? fmt::format("{} checked, all are spread well.\n", Count(last->chunks(), "chunk"))
                         : fmt::format("{} of {} could be spread better:\n{}", last->chunks_found(),
                                       Count(last->chunks(), "chunk"), list);
  if (last->chunks_found() > found.size()) text += "  ... (to list more: --list N)\n";
  return command.Answer({{"good", last->chunks_found() == 0},
                         {"files", last->files()},
                         {"chunks", last->chunks()},
                         {"chunks_found", last->chunks_found()},
                         {"found", std::move(found)}},
                        text, last->chunks_found() == 0 ? kExitDone : kExitNo);
}

}  // namespace shoal::cli
