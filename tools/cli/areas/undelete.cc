// shoal undelete PATH: brings back what is in the trash.
#include <fmt/format.h>

#include <cerrno>

#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/local_path.h"

namespace shoal::cli {
namespace {

// Reports that `path` is not in the trash, and suggests a next step, such as restoring it from a snapshot that has it.
int FailNotInTrash(AreaCommand& run, const Location& path, FsError error) {
  const Location dir = path.At(NearestDirectory(run.fs(), path.path).value_or("/"));
  std::string next = run.Suggest("trash list", dir);
  if (const auto trash = run.fs().GetTrash(dir.path); trash && !trash->on) {
    error.message += "; trash is off there";
    next = "to keep what is removed from now on: " + run.Suggest("trash on", dir);
  }
  const std::string below = PathBelow(dir.path, path.path).value_or("");
  auto snapshots = run.fs().ListSnapshots(dir.path).value_or(std::vector<SnapshotInfo>());
  for (; !snapshots.empty() && !run.fs().Lstat(path.path) && run.Step(); snapshots.pop_back()) {
    const std::string& name = snapshots.back().name;
    if (!run.fs().Lstat(fmt::format("{}/.snapshots/{}/{}", dir.path, name, below))) continue;
    next = "a snapshot has it: " + run.Suggest("restore", path, "--from " + Quoted(name));
    break;
  }
  return run.Fail("undelete", path, error, next);
}

}  // namespace

int RunUndelete(const Arguments& arguments) {
  AreaCommand run("undelete",
                  "Brings a removed file or tree back from the trash, with its owners, attributes and links.");
  Location path, to;
  UndeleteOptions how;
  TemporaryFiles temporary;
  run.Path("PATH", &path, "What was removed; or an existing directory, for what was last removed below it",
           {.follow = false});
  run.Path("--to", &to, "Give it this path instead of its old one", {.follow = false});
  run.Moment("since", &how.since,
             "All that was removed since then, as 2h, yesterday or 14:30 (default: the last removal)");
  run.Moment("before", &how.before, "Only what was removed before then");
  run.options().Flag("all", &temporary.wanted,
                     "Also the journals and lock files that programs had removed; a database may then lose data");
  run.options().Epilogue("Nothing is replaced.\nFor example: shoal undelete /mnt/shoal/home/ann/thesis");
  if (auto exit = run.Start(arguments)) return *exit;
  if (auto failure = run.CheckSince(how.since)) return run.Fail(*failure);
  if (how.since && how.before && *how.since >= *how.before)
    return run.Fail(Failure::Usage("--since must be earlier than --before"));
  how.to = to.path;
  if (!to.path.empty()) {  // check the target's parent now, so that ENOENT from Undelete means "not in the trash"
    if (const auto above = run.fs().Stat(ParentPath(to.path)); !above)
      return run.Fail("undelete to", to, above.error());
  }
  run.Doing("Bringing back");
  const auto done = run.fs().Undelete(path.path, how, temporary);
  if (!done && done.error().number == ENOENT) return FailNotInTrash(run, path, done.error());
  if (!done) {
    return run.Fail("undelete", path, done.error(),
                    done.error().number == EEXIST ? run.Suggest("undelete", path, "--to NEW_PATH") : "");
  }

  const Location& back = to.path.empty() ? path : to;
  std::string text =
      fmt::format("Brought back {} ({}) at {}.\n", Count(done->names, "name"), FormatSize(done->bytes), back.Shown());
  if (done->earlier) {
    text += fmt::format("Still in the trash: {} removed earlier. To go further back: {}\n",
                        Count(done->earlier, "name"), run.Suggest("undelete", back, "--since TIME"));
  }
  if (done->taken) {
    text +=
        fmt::format("Still in the trash: {} now in use by other files. To get one: shoal undelete PATH --to NEW_PATH\n",
                    Count(done->taken, "name"));
  }
  if (temporary.left) {
    text += fmt::format("Still in the trash: {} that programs had removed. To get one: shoal undelete PATH\n",
                        Count(temporary.left, "temporary file"));
  }
  if (done->earlier || done->taken || temporary.left) text += "To see them: " + run.Suggest("trash list", back);
  nlohmann::ordered_json answer{{"names", done->names},
                                {"bytes", done->bytes},
                                {"earlier", done->earlier},
                                {"taken", done->taken},
                                {"temporary", temporary.left}};
  PutName(answer, "to", back.typed);
  return run.Answer(path, answer, text);
}

}  // namespace shoal::cli
