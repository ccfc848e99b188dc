// shoal meta unknown: replicas that are kept aside, because no record knows them.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>

#include "common/proto/admin.pb.h"
#include "common/report/numbers.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

int RunMetaUnknown(const Arguments& arguments) {
  ClusterCommand command("meta unknown",
                         "Lists replicas on chunkservers that belong to no known chunk, or to another version of it.");
  command.options().Epilogue(
      "They are deleted after the time set with --keep-unknown of shoal-metaserver. After a restore, they belong to files created after the backup.");
  if (auto exit = command.Start(arguments)) return *exit;
  nlohmann::ordered_json replicas = nlohmann::ordered_json::array();
  Table table({"server", ">chunk", ">version", ">instance", "since", "why"});
  pb::MetaUnknownRequest request;
  pb::MetaUnknownResponse page;
  do {
    auto answer = command.metaserver().Call<pb::MetaUnknownResponse>(pb::META_UNKNOWN, request);
    if (!answer) return command.Fail(Failure::Unreachable(answer.error(), "shoal status"));
    page = std::move(*answer);
    for (const pb::UnknownReplica& replica : page.replicas()) {
      replicas.push_back({{"server", replica.server()},
                          {"name", replica.server_name()},
                          {"chunk", replica.chunk()},
                          {"instance", replica.instance()},
                          {"version", replica.version()},
                          {"why", replica.why()},
                          {"since", FormatTime(replica.since_ns())}});
      table.Row({replica.server_name(), fmt::format("{:x}", replica.chunk()), fmt::format("{}", replica.version()),
                 fmt::format("{:x}", replica.instance()), FormatTime(replica.since_ns()), replica.why()});
    }
    request.set_after(page.next());
  } while (!page.next().empty());
  std::string text;
  if (page.restored_incarnation()) {
    text += fmt::format("The metadata was restored from a backup at {} (incarnation {}).\n",
                        FormatTime(page.restored_ns()), page.restored_incarnation());
  }
  if (page.waiting_for_size() > 0)
    text += fmt::format("The file system is not available yet: waiting for {}.\n", fmt::join(page.waiting_for(), ", "));
  if (table.empty()) {
    text += "There are no unknown replicas.\n";
  } else {
    text += table.Text() + Count(replicas.size(), "unknown replica");
    text += page.keep_seconds()
                ? fmt::format("; each is deleted after {}.\n", FormatDuration(FromSeconds(page.keep_seconds())))
                : "; none is deleted.\n";
  }
  return command.Answer(
      {{"keep_seconds", page.keep_seconds()},
       {"restored_incarnation", page.restored_incarnation()},
       {"waiting_for", std::vector<std::string>(page.waiting_for().begin(), page.waiting_for().end())},
       {"replicas", std::move(replicas)}},
      text);
}

}  // namespace shoal::cli
