// shoal meta unknown: replicas that are kept aside, because no record knows them.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/daemon/server_main.h"
#include "common/os/files.h"
#include "common/proto/admin.pb.h"
#include "common/report/numbers.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/meta/salvage.h"

namespace shoal::cli {
namespace {

using UnknownChunks = std::map<uint64_t, std::vector<pb::UnknownReplica>>;

int CopyUnknown(ClusterCommand& command, const UnknownChunks& chunks, const std::string& directory) {
  const auto key = command.settings().LoadClusterKey();
  if (!key) return command.Fail(key.error());
  const auto servers = command.metaserver().ServersWithoutDisks();
  if (!servers) return command.Fail(Failure::Unreachable(servers.error(), "shoal status"));
  std::map<uint32_t, std::string> addresses;
  for (const auto& server : servers->servers()) addresses[server.id()] = server.address();
  umask(077);  // the files may be anybody's
  if (const Status made = MakeDirectories(RealFiles(), directory); !made)
    return command.Fail(made.error(), "name a directory that you may write to");
  Salvage salvage(*key, std::move(addresses));
  std::vector<std::string> files;
  for (const auto& [chunk, replicas] : chunks) {
    if (const Result<std::string> file = salvage.Copy(replicas, directory)) files.push_back(*file);
    else command.Warn(file.error().message);
  }
  const size_t failed = chunks.size() - files.size();
  std::string text = fmt::format("Copied {} to {}.\n", Count(files.size(), "chunk"), Printable(directory));
  if (failed > 0)
    text += fmt::format("{} could not be copied. Remove the cause, and run this again.\n", Count(failed, "chunk"));
  return command.Answer({{"files", files}, {"failed", failed}}, text, failed > 0 ? kExitNo : kExitDone);
}

}  // namespace

int RunMetaUnknown(const Arguments& arguments) {
  ClusterCommand command("meta unknown",
                         "Lists replicas on chunkservers that belong to no known chunk, or to another version of it.");
  std::string copy_to;
  command.options().Text("copy-to", &copy_to, "Copy each such chunk into a file in this local directory", "DIR");
  command.options().Epilogue(
      "They are deleted after the time set with --keep-unknown of shoal-metaserver. After a restore, they belong to files created after the backup.");
  if (auto exit = command.Start(arguments)) return *exit;
  nlohmann::ordered_json replicas = nlohmann::ordered_json::array();
  Table table({"server", ">chunk", ">version", ">instance", "since", "why"});
  UnknownChunks chunks;
  pb::MetaUnknownRequest request;
  pb::MetaUnknownResponse page;
  do {
    auto answer = command.metaserver().Call<pb::MetaUnknownResponse>(pb::META_UNKNOWN, request);
    if (!answer) return command.Fail(Failure::Unreachable(answer.error(), "shoal status"));
    page = std::move(*answer);
    for (const pb::UnknownReplica& replica : page.replicas()) {
      if (!copy_to.empty()) chunks[replica.chunk()].push_back(replica);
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
  if (!copy_to.empty() && page.waiting_for_size() > 0) {
    return command.Fail(Error{ErrorCode::kNotReady, "the chunkservers are still reporting after the restore"},
                        "shoal health");
  }
  if (!copy_to.empty()) return CopyUnknown(command, chunks, AbsolutePath(copy_to));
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
    if (page.restored_incarnation()) text += "To get their contents: shoal meta unknown --copy-to DIR\n";
  }
  return command.Answer(
      {{"keep_seconds", page.keep_seconds()},
       {"restored_incarnation", page.restored_incarnation()},
       {"waiting_for", std::vector<std::string>(page.waiting_for().begin(), page.waiting_for().end())},
       {"replicas", std::move(replicas)}},
      text);
}

}  // namespace shoal::cli
