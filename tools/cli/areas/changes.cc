// shoal snapshot diff, restore and undo: list the changes since a snapshot, and revert them.
#include <fmt/format.h>

#include <cerrno>

#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

const char* ChangeName(Change::Kind kind) {
  switch (kind) {
    case Change::Kind::kAdded: return "added";
    case Change::Kind::kRemoved: return "removed";
    case Change::Kind::kModified: return "modified";
    case Change::Kind::kConflict: return "conflict";
  }
  return "unknown";
}

// Returns the word for the action that reverts a change of this kind.
const char* RevertName(Change::Kind kind) {
  switch (kind) {
    case Change::Kind::kAdded: return "remove";
    case Change::Kind::kRemoved: return "recreate";
    case Change::Kind::kModified: return "revert";
    case Change::Kind::kConflict: return "conflict";
  }
  return "unknown";
}

// Collects the changes to print at the end, so that a pager or a closed pipe can't stop a restore halfway.
struct ChangeList {
  std::function<bool(const Change&)> Collector(AreaCommand& run, const Location& top,
                                               const char* (*word)(Change::Kind)) {
    return [this, &run, &top, word](const Change& change) {
      if (run.json()) {
        json.push_back({{"change", ChangeName(change.kind)}, {"type", TypeName(change.type)}});
        PutName(json.back(), "path", change.path);
      } else {
        const std::string path = Printable(JoinPath(top.typed, change.path));
        const bool slash = change.type == FileType::kDirectory && !path.ends_with('/');
        text += fmt::format("{:9} {}{}\n", word(change.kind), path, slash ? "/" : "");
      }
      if (change.path.empty()) top_changes.push_back(change.kind);
      return run.Step();
    };
  }

  nlohmann::ordered_json json = nlohmann::ordered_json::array();
  std::string text;
  std::vector<Change::Kind> top_changes;
};

int FailToRevert(AreaCommand& run, const std::string& what, const Location& path, const FsError& error) {
  if (error.number != ENOENT && error.number != ECANCELED && error.number != EBUSY) return run.Fail(what, path, error);
  const std::string list =
      run.Suggest("snapshot list", path.At(NearestDirectory(run.fs(), path.path).value_or(path.path)));
  return run.Fail(what, path, error, error.number == ENOENT ? list : "run it again to finish");
}

// Returns warnings if the file's "-journal" or "-wal" companion differs from the snapshot's, since a database is
// corrupted by a journal that is not its own. `original` is the file's path in the snapshot; if empty, it is derived
// from the snapshot name `from`.
std::string JournalWarnings(AreaCommand& run, const Location& path, std::string original, const std::string& from) {
  if (original.empty()) {
    const std::string name = path.path.substr(path.path.rfind('/') + 1);
    original = JoinPath(ParentPath(path.path), ".snapshots/" + from + "/" + name);
  }
  std::string text;
  if (const auto file = run.fs().Lstat(original); !file || file->type != FileType::kRegular) return text;
  for (const char* suffix : {"-journal", "-wal"}) {
    const Location journal = path.At(path.path + suffix);
    const FileInfo then = run.fs().Lstat(original + suffix).value_or(FileInfo());
    const FileInfo now = run.fs().Lstat(journal.path).value_or(FileInfo());
    if (then.size == now.size && (now.size == 0 || then.modified == now.modified)) continue;
    if (then.size == 0) {
      text += fmt::format("{} is newer than the snapshot, and would damage this database: move it away first.\n",
                          journal.Shown());
    } else {
      text += fmt::format("This database needs its journal from the snapshot too: {}\n",
                          run.Suggest("restore", journal, "--from " + Quoted(from)));
    }
  }
  return text;
}

std::string WhereItIsKept(AreaCommand& run, const Location& kept) {
  if (run.fs().Lstat(kept.path)) return "The version that was replaced is now " + kept.Shown();
  return "The version that was replaced is in the trash. To get it: " + run.Suggest("undelete", kept);
}

// Prints the result of a restore or undo. `nothing` is the message for the case that nothing differed.
int AnswerReverted(AreaCommand& run, const Location& path, const RevertResult& done, bool dry_run, ChangeList changes,
                   const std::string& nothing) {
  nlohmann::ordered_json answer{{"dry_run", dry_run}, {"reverted", done.reverted}, {"conflicts", done.conflicts}};
  PutName(answer, "from", done.from);
  PutName(answer, "backup", done.backup);
  answer["changes"] = std::move(changes.json);
  std::string& text = changes.text;
  if (!done.reverted && !done.conflicts) text += nothing + "\n";
  if (done.reverted) {
    text += fmt::format("{} {} of {}, back to snapshot {}.{}\n", dry_run ? "Would revert" : "Reverted",
                        Count(done.reverted, "change"), path.Shown(), Quoted(done.from),
                        dry_run ? " To do so, leave out --dry-run." : "");
  }
  if (done.conflicts) {
    text += fmt::format(
        "{} left alone, since other changes would be lost, or back without the later changes of others.\n"
        "To revert one anyway: shoal restore PATH --from {}\n",
        Count(done.conflicts, "conflict"), Quoted(done.from));
  }
  // Say how to reverse the restore. That normally means restoring from the snapshot taken just before it
  // (`done.backup`). If the path did not exist then, advise removing it instead.
  const bool was_missing = changes.top_changes == std::vector{Change::Kind::kRemoved};
  if (done.backup.starts_with('/')) text += WhereItIsKept(run, path.At(done.backup));
  else if (!done.backup.empty() && was_missing) text += "To reverse this, remove it again.";
  else if (!done.backup.empty())
    text += "To reverse this: " + run.Suggest("restore", path, "--from " + Quoted(done.backup));
  return run.Answer(path, answer, text);
}

}  // namespace

int RunSnapshotDiff(const Arguments& arguments) {
  AreaCommand run("snapshot diff", "Lists what was added, removed and modified below a directory since a snapshot.");
  Location dir;
  std::vector<std::string> names;
  run.Path("DIR", &dir, kDirHelp);
  run.options().Arguments("NAME", &names,
                          "From this snapshot (default: the newest), to a second one (default: the live tree)", false);
  run.options().Epilogue(
      "A rename is a removal and an addition. What is below an added or removed directory is not listed.\n"
      "For example: shoal snapshot diff shoal:/projects monday tuesday");
  if (auto exit = run.Start(arguments)) return *exit;
  const std::string whole = dir.path;
  const auto inside = LeaveSnapshot(run.fs(), dir);
  if (!inside) return run.Fail("compare", dir, inside.error());
  if (!inside->empty()) names.insert(names.begin(), *inside);
  if (names.size() > 2) return run.Fail(Failure::Usage("at most two snapshots can be compared"));
  if (std::ranges::count(names, "") > 0) return run.Fail(Failure::Usage("NAME is empty"));
  if (names.empty()) {
    const auto snapshots = run.fs().ListSnapshots(dir.path);
    if (!snapshots) return run.Fail("compare", dir, snapshots.error());
    if (snapshots->empty())
      return run.Fail(
          Failure::Of({ErrorCode::kNotFound, dir.Shown() + " is in no snapshot"}, run.Suggest("snapshot create", dir)));
    names.push_back(snapshots->back().name);
  }
  names.resize(2);
  ChangeList changes;
  run.Doing("Comparing");
  if (auto compared = run.fs().DiffSnapshots(dir.path, inside->empty() ? names[0] : whole, names[1],
                                             changes.Collector(run, dir, ChangeName));
      !compared)
    return run.Fail("compare", dir, compared.error(),
                    compared.error().number == ENOENT ? run.Suggest("snapshot list", dir) : "");
  nlohmann::ordered_json answer;
  PutName(answer, "from", names[0]);
  PutName(answer, "to", names[1]);
  answer["changes"] = std::move(changes.json);
  if (changes.text.empty())
    changes.text = fmt::format("Nothing differs between {} and {}.", Quoted(names[0]),
                               names[1].empty() ? "now" : Quoted(names[1]));
  return run.Answer(dir, answer, changes.text);
}

int RunRestore(const Arguments& arguments) {
  AreaCommand run("restore", "Makes a file or tree what it was in a snapshot. What was added since is removed.");
  Location path;
  std::string from;
  bool dry_run = false;
  run.Path("PATH", &path, "Under a mount, or shoal:/a/b; it need not exist any more",
           {.follow = false, .destroys = true});
  run.options().Text("from", &from, "The snapshot; not needed if PATH leads through .snapshots/NAME", "NAME");
  run.options().Flag("n,dry-run", &dry_run, "Only list what would be done");
  run.options().Epilogue(
      "It takes a snapshot first, and prints the command that reverses it. Whoever may take none can restore a single\n"
      "file, and is told where the replaced version is.\n"
      "For example: shoal restore shoal:/projects/site --from before-upgrade");
  if (auto exit = run.Start(arguments)) return *exit;
  const std::string whole = path.path;
  const auto inside = LeaveSnapshot(run.fs(), path);
  if (!inside) return run.Fail("restore", path, inside.error());
  if (!run.options().Given("from")) from = *inside;
  if (from.empty()) return run.Fail(Failure::Usage("--from NAME is missing", "shoal snapshot list DIR"));
  if (path.path != whole && from != *inside) {
    return run.Fail(Failure::Usage(fmt::format("PATH is in .snapshots, but not in {}", Quoted(from)),
                                   run.Suggest("restore", path, "--from " + Quoted(from) + " --dry-run")));
  }
  ChangeList changes;
  run.Doing(dry_run ? "Comparing" : "Restoring");
  const auto done =
      run.fs().Restore(path.path, inside->empty() ? from : whole, dry_run, changes.Collector(run, path, RevertName));
  if (!done) return FailToRevert(run, "restore", path, done.error());
  changes.text += JournalWarnings(run, path, inside->empty() ? "" : whole, from);
  return AnswerReverted(run, path, *done, dry_run, std::move(changes),
                        fmt::format("Nothing to restore: {} is as in snapshot {}.", path.Shown(), Quoted(from)));
}

int RunUndo(const Arguments& arguments) {
  AreaCommand run("undo", "Reverts what one user has changed below a directory, from the last snapshot before a time.");
  Location dir;
  std::optional<uint32_t> user;
  std::optional<FileTime> since;
  bool dry_run = false;
  run.Path("DIR", &dir, kDirHelp, {.destroys = true});
  run.Value("user", &user, ParseUser, "Whose changes, by name or number", "USER");
  run.Moment("since", &since, "Since when, as 2h, yesterday, 14:30 or \"2026-12-27 14:30\"");
  run.options().Flag("n,dry-run", &dry_run, "Only list what would be done");
  run.options().Epilogue(
      "What also holds older work, or that of others, stays and is listed as a conflict; the exit status is still 0.\n"
      "It takes a snapshot first, and prints the command that reverses it.\n"
      "For example: shoal undo shoal:/projects --user ann --since \"2 hours ago\" --dry-run");
  if (auto exit = run.Parse(arguments)) return *exit;
  if (!user || !since) return run.Fail(Failure::Usage(user ? "--since TIME is missing" : "--user USER is missing"));
  if (auto failure = run.Connect()) return run.Fail(*failure);
  if (auto failure = run.CheckSince(since)) return run.Fail(*failure);
  ChangeList changes;
  run.Doing(dry_run ? "Comparing" : "Undoing");
  const auto done = run.fs().Undo(dir.path, *user, *since, dry_run, changes.Collector(run, dir, RevertName));
  if (!done) return FailToRevert(run, "undo changes in", dir, done.error());
  return AnswerReverted(run, dir, *done, dry_run, std::move(changes),
                        fmt::format("Nothing to undo: {} has no changes by user {} since {}.", dir.Shown(), *user,
                                    LocalTime(NanosecondsOf(*since))));
}

}  // namespace shoal::cli
