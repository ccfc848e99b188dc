// shoal leases [PATH]: which mounts may cache what.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/proto/lease.pb.h"
#include "common/report/values.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

int RunLeases(const Arguments& arguments) {
  ClusterCommand command(
      "leases",
      "Lists the clients that hold leases. A client may cache what it has a lease on until the lease is recalled.");
  std::string path;
  command.options().Argument("PATH", &path, "Only leases on this file or directory", false);
  if (auto exit = command.Parse(arguments)) return *exit;
  if (auto exit = path.empty() ? std::nullopt : command.Resolve(path)) return *exit;
  if (auto exit = command.Connect()) return *exit;
  pb::ListLeasesRequest request;
  if (!path.empty()) {
    auto inode = InodeOf(command.metaserver(), command.target());
    if (!inode) return command.Fail(inode.error(), "shoal stat " + Quoted(path));
    request.set_inode(inode->value);
  }
  auto answer = command.metaserver().Call<pb::ListLeasesResponse>(pb::LIST_LEASES, request);
  if (!answer) return command.Fail(Failure::Unreachable(answer.error(), "shoal status"));

  nlohmann::ordered_json holders = nlohmann::ordered_json::array();
  Table table({"client", "host", "lease", ">leases in all"});
  for (const pb::ListLeasesResponse::Holder& holder : answer->holders()) {
    const char* mode = path.empty() ? "" : holder.exclusive() ? "exclusive" : "shared";
    nlohmann::ordered_json one{
        {"session", holder.session()}, {"name", holder.name()}, {"leases", holder.leases()}, {"host", holder.host()}};
    if (!path.empty()) one.update({{"mode", mode}, {"recalled", holder.recalled()}});
    holders.push_back(std::move(one));
    table.Row({holder.name(), holder.host(), fmt::format("{}{}", mode, holder.recalled() ? ", being recalled" : ""),
               fmt::format("{}", holder.leases())});
  }
  std::string text = table.empty() ? "No client holds a lease.\n" : table.Text();
  text += fmt::format("{} with leases; {} leases recalled since the metaserver started\n",
                      Count(answer->leases(), "inode"), answer->recalls_total());
  return command.Answer(
      {{"inodes", answer->leases()}, {"recalls_total", answer->recalls_total()}, {"holders", std::move(holders)}},
      text);
}

}  // namespace shoal::cli
