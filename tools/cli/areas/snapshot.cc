// shoal snapshot create|list|delete|rename DIR.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <set>

#include "common/base/clock.h"
#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/areas/versions.h"

namespace shoal::cli {
namespace {

nlohmann::ordered_json SnapshotJson(const SnapshotInfo& snapshot) {
  nlohmann::ordered_json object;
  PutName(object, "name", snapshot.name);
  object.update(
      {{"created", FormatTime(NanosecondsOf(snapshot.created))},
       {"inherited", snapshot.inherited},
       {"scheduled", snapshot.scheduled},
       {"held_bytes", snapshot.inherited ? nlohmann::ordered_json() : nlohmann::ordered_json(snapshot.bytes)}});
  return object;
}

std::string SnapshotPathText(const Location& dir, const std::string& name) {
  return Printable(JoinPath(dir.typed, ".snapshots/" + name));
}

std::string NextAfterName(const AreaCommand& run, const Location& dir, const FsError& error) {
  return error.number == EEXIST ? "choose a name that is not listed by: " + run.Suggest("snapshot list", dir) : "";
}

// Fails unless every name is a snapshot taken of `dir` itself, not of a directory above it. Checking first means that
// one mistyped name among several deletes nothing.
FsStatus CheckOwnSnapshots(FileSystem& fs, const Location& dir, const std::vector<std::string>& names) {
  TRY_ASSIGN(const auto snapshots, fs.ListSnapshots(dir.path));
  for (const std::string& name : names) {
    const auto found = std::ranges::find(snapshots, name, &SnapshotInfo::name);
    if (found != snapshots.end() && !found->inherited) continue;
    const std::string why = found == snapshots.end() ? "it has none named '" + name + "'"
                                                     : "'" + name + "' was taken of a directory above: name that one";
    return std::unexpected(FsError{ENOENT, "NOT_FOUND", why, false});
  }
  return {};
}

int AnswerWithVersions(AreaCommand& run, const Location& file, const std::vector<PathVersion>& versions) {
  Table table({"snapshot", "created", ">size", "modified", "version"});
  auto list = nlohmann::ordered_json::array();
  const auto is_same = [](const FileInfo& a, const FileInfo& b) {
    return a.size == b.size && a.modified == b.modified;
  };
  const FsResult<FileInfo> now = run.fs().Lstat(file.path);
  const PathVersion *before = nullptr, *newest_other = nullptr;
  for (const PathVersion& one : versions) {
    const bool is_present = now && is_same(*now, one.info);
    const char* const version = is_present ? "as now" : before && is_same(before->info, one.info) ? "as before" : "new";
    table.Row({one.snapshot.name, LocalTime(NanosecondsOf(one.snapshot.created)), FormatSize(one.info.size),
               LocalTime(NanosecondsOf(one.info.modified)), version});
    list.push_back(SnapshotJson(one.snapshot));
    list.back().update({{"size", one.info.size}, {"modified", FormatTime(NanosecondsOf(one.info.modified))}});
    PutName(list.back(), "path", one.path);
    before = &one;
    if (!is_present) newest_other = &one;
  }
  std::string text = table.empty() ? file.Shown() + " is in no snapshot." : table.Text();
  if (newest_other)
    text += "To go back to one: " + run.Suggest("restore", file, "--from " + Quoted(newest_other->snapshot.name));
  return run.Answer(file, {{"snapshots", list}}, text);
}

// `by_path` adds the snapshots that have an earlier directory at this one's path.
int AnswerWithSnapshots(AreaCommand& run, const Location& dir, std::vector<SnapshotInfo> snapshots,
                        const std::vector<PathVersion>& by_path) {
  std::string notes;
  for (const PathVersion& one : by_path) {
    if (std::ranges::count(snapshots, one.snapshot.name, &SnapshotInfo::name) > 0) continue;
    snapshots.push_back(one.snapshot);
    notes = "Some have an earlier directory of this name, such as " + dir.At(one.path).Shown() + "\n";
  }
  std::ranges::stable_sort(snapshots, {}, &SnapshotInfo::created);
  Table table({"name", "created", ">holds", "kind"});
  auto list = nlohmann::ordered_json::array();
  for (const SnapshotInfo& one : snapshots) {
    table.Row({one.name, LocalTime(NanosecondsOf(one.created)), one.inherited ? "-" : FormatSize(one.bytes),
               std::string(one.scheduled ? "scheduled" : "manual") + (one.inherited ? ", of a directory above" : "")});
    list.push_back(SnapshotJson(one));
  }
  if (std::ranges::any_of(snapshots, &SnapshotInfo::inherited))
    notes += "To see what they hold of this directory: " + run.Suggest("held", dir) + "\n";
  const std::string none = dir.Shown() + " is in no snapshot. To take one: " + run.Suggest("snapshot create", dir);
  return run.Answer(dir, {{"snapshots", list}}, table.empty() ? none : table.Text() + notes);
}

}  // namespace

int RunSnapshotCreate(const Arguments& arguments) {
  AreaCommand run("snapshot create", "Keeps a directory as it is now, readable as .snapshots/NAME in it and below it.");
  Location dir;
  std::string name;
  run.Path("DIR", &dir, kDirHelp);
  run.options().Argument("NAME", &name, "The snapshot's name (default: the time)", false);
  run.options().Epilogue("For example: shoal snapshot create shoal:/projects before-upgrade");
  if (auto exit = run.Start(arguments)) return *exit;
  if (name.empty() && run.options().Given("NAME")) return run.Fail(Failure::Usage("NAME is empty"));
  run.Doing("Waiting for all mounts to write out");
  const auto made = run.fs().CreateSnapshot(dir.path, name);
  if (!made) return run.Fail("take a snapshot of", dir, made.error(), NextAfterName(run, dir, made.error()));
  return run.Answer(dir, SnapshotJson(*made),
                    fmt::format("Created {}\nTo go back to it: {}", SnapshotPathText(dir, made->name),
                                run.Suggest("restore", dir, "--from " + Quoted(made->name))));
}

int RunSnapshotList(const Arguments& arguments) {
  AreaCommand run("snapshot list", "Lists the snapshots of a directory, or the versions of a file, the oldest first.");
  Location dir;
  run.Path("PATH", &dir, "Under a mount, or shoal:/a/b; it need not exist any more");
  run.options().Epilogue(
      "A snapshot holds the data that was replaced or removed before the next one.\n"
      "For example: shoal snapshot list shoal:/projects");
  if (auto exit = run.Start(arguments)) return *exit;
  if (auto left = LeaveSnapshot(run.fs(), dir); !left) return run.Fail("read", dir, left.error());
  const auto snapshots = run.fs().ListSnapshots(dir.path);
  const int error = snapshots ? 0 : snapshots.error().number;
  if (error != 0 && error != ENOENT && error != ENOTDIR)
    return run.Fail("list the snapshots of", dir, snapshots.error());
  const auto versions = VersionsOf(run.fs(), dir.path);
  if (!versions) return run.Fail("list the snapshots of", dir, versions.error());
  if (snapshots) return AnswerWithSnapshots(run, dir, *snapshots, *versions);
  if (versions->empty() && !run.fs().Lstat(dir.path)) return run.Fail("list the snapshots of", dir, snapshots.error());
  return AnswerWithVersions(run, dir, *versions);
}

int RunSnapshotDelete(const Arguments& arguments) {
  AreaCommand run("snapshot delete", "Deletes snapshots, and frees the data that only they hold.");
  Location dir;
  std::vector<std::string> names;
  run.Path("DIR", &dir, "The directory of which they were taken; or DIR/.snapshots/NAME alone", {.destroys = true});
  run.options().Arguments("NAME", &names, "The snapshots", false);
  run.options().Epilogue(
      "Nobody is asked, and there is no way back.\nFor example: shoal snapshot delete shoal:/projects before-upgrade");
  if (auto exit = run.Start(arguments)) return *exit;
  if (names.empty()) {
    const std::string whole = dir.path;
    const auto name = LeaveSnapshot(run.fs(), dir);
    if (!name) return run.Fail("read", dir, name.error());
    if (whole != JoinPath(dir.path, ".snapshots/" + *name))
      return run.Fail(Failure::Usage(name->empty() ? "NAME is missing" : "only a whole snapshot can be deleted"));
    names.push_back(*name);
  }
  const std::string list = run.Suggest("snapshot list", dir);
  if (auto own = CheckOwnSnapshots(run.fs(), dir, names); !own)
    return run.Fail("delete snapshots of", dir, own.error(), list);
  std::set<std::string> deleted;
  run.Doing("Deleting");
  for (const std::string& name : names) {
    if (deleted.contains(name) || !run.Step()) continue;
    if (auto gone = run.fs().DeleteSnapshot(dir.path, name); !gone)
      return run.Fail("delete snapshot '" + name + "' of", dir, gone.error(),
                      deleted.empty() ? "" : "see what is left: " + list);
    deleted.insert(name);
  }
  return run.Answer(dir, {{"deleted", deleted.size()}},
                    fmt::format("Deleted {} of {}. Space is freed in the background.",
                                Count(deleted.size(), "snapshot"), dir.Shown()));
}

int RunSnapshotRename(const Arguments& arguments) {
  AreaCommand run("snapshot rename", "Gives a snapshot another name. A scheduled one then stays until it is deleted.");
  Location dir;
  std::string name, new_name;
  run.Path("DIR", &dir, "The directory of which it was taken");
  run.options().Argument("NAME", &name, "The snapshot", true);
  run.options().Argument("NEW", &new_name, "Its new name", true);
  run.options().Epilogue("For example: shoal snapshot rename shoal:/projects before-upgrade v1");
  if (auto exit = run.Start(arguments)) return *exit;
  if (auto own = CheckOwnSnapshots(run.fs(), dir, {name}); !own)
    return run.Fail("rename a snapshot of", dir, own.error(), run.Suggest("snapshot list", dir));
  if (auto renamed = run.fs().RenameSnapshot(dir.path, name, new_name); !renamed)
    return run.Fail("rename a snapshot of", dir, renamed.error(), NextAfterName(run, dir, renamed.error()));
  nlohmann::ordered_json answer;
  PutName(answer, "name", new_name);
  return run.Answer(dir, answer, "The snapshot is now " + SnapshotPathText(dir, new_name));
}

std::vector<std::string> SnapshotNames(const Arguments& arguments) {
  AreaCommand run("complete", "");
  run.settings().patience = 500ms;
  Location path;
  run.Path("PATH", &path, "");
  std::vector<std::string> names;
  if (!run.options().Parse(arguments) || run.Connect()) return names;
  WatchCalls([end = Now() + 2s](const Progress&) { return Now() < end; });
  const auto snapshots = run.fs().ListSnapshots(NearestDirectory(run.fs(), path.path).value_or(path.path));
  if (snapshots) std::ranges::transform(*snapshots, std::back_inserter(names), &SnapshotInfo::name);
  return names;
}

}  // namespace shoal::cli
