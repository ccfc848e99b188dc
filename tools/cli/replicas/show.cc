// shoal replicas show PATH: how many copies are wanted, and what is being changed.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/report/values.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/replicas/run.h"

namespace shoal::cli {

int RunReplicasShow(const Arguments& arguments) {
  ClusterCommand command("replicas show", "Shows the number of copies set for PATH, and all changes in progress.");
  std::string path;
  command.options().Argument("PATH", &path,
                             "shoal:/a/b, or a local path under a mount (default: the whole file system)", false);
  command.options().Epilogue("To see a file's actual copies, run 'shoal stat FILE'; to check all files, 'shoal fsck'.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (auto exit = command.ConnectFor(path)) return *exit;
  auto answer = command.metaserver().Call<pb::SetCopiesResponse>(pb::SET_COPIES, CopiesRequestOf(command.target()));
  if (!answer) return command.FailAtTarget(answer.error());

  nlohmann::ordered_json object, runs = nlohmann::ordered_json::array();
  PutName(object, "path", command.target().shown);
  std::string text = fmt::format("{}: {} wanted{}\n", Printable(command.target().shown), Copies(answer->copies()),
                                 !answer->directory() ? ""
                                 : answer->own()      ? " for new files in it"
                                                      : " for new files in it, the default of the file system");
  if (!answer->code().empty())
    text += fmt::format("Cold chunks are coded {} instead, by its policy.\n", answer->code());
  if (!answer->runs().empty()) text += "\nIn progress:\n";
  for (const pb::CopiesRun& run : answer->runs()) {
    runs.push_back(RunJson(run));
    text += fmt::format("  {} to {}: {}\n", Printable(run.name()), Copies(run.copies()), RunText(run));
  }
  if (answer->runs_left_out()) text += fmt::format("  and {} more\n", answer->runs_left_out());
  if (!answer->runs().empty() && !answer->waits_for().empty())
    text += fmt::format("Some chunks are waiting: {}.\n", answer->waits_for());
  object.update({{"copies", answer->copies()},
                 {"directory", answer->directory()},
                 {"own", answer->own()},
                 {"changes", std::move(runs)},
                 {"changes_left_out", answer->runs_left_out()},
                 {"waits_for", answer->waits_for()}});
  return command.Answer(std::move(object), text);
}

}  // namespace shoal::cli
