// shoal trash on|off|list|empty DIR: keeps what is removed for a while.
#include <fmt/format.h>

#include <cerrno>

#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/areas/trash_rows.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

nlohmann::ordered_json TrashJson(const TrashInfo& trash) {
  nlohmann::ordered_json object{{"on", trash.on}, {"keep_seconds", trash.keep.count()}};
  PutName(object, "directory", trash.directory);
  return object;
}

nlohmann::ordered_json TrashRowsJson(const std::vector<TrashRow>& rows) {
  auto list = nlohmann::ordered_json::array();
  for (const auto& [entry, names, bytes] : rows) {
    nlohmann::ordered_json object;
    PutName(object, "path", entry.path);
    object.update({{"type", TypeName(entry.info.type)},
                   {"names", names},
                   {"bytes", bytes},
                   {"removed", FormatTime(NanosecondsOf(entry.removed))},
                   {"removed_by", entry.removed_by},
                   {"replaced", entry.replaced},
                   {"expires", FormatTime(NanosecondsOf(entry.expires))}});
    list.push_back(std::move(object));
  }
  return list;
}

std::string TrashRowsText(const std::vector<TrashRow>& rows, const Location& dir) {
  Table table({"removed", "by", ">names", ">size", "expires", "path"});
  for (const auto& [entry, names, bytes] : rows) {
    std::string path = JoinPath(dir.typed, entry.path);
    if (entry.info.type == FileType::kDirectory && !path.ends_with('/')) path += '/';
    table.Row({LocalTime(NanosecondsOf(entry.removed)), UserName(entry.removed_by), std::to_string(names),
               FormatSize(bytes), LocalTime(NanosecondsOf(entry.expires)),
               path + (entry.replaced ? " (replaced)" : "")});
  }
  return table.Text();
}

// Returns the trash entries at and below `path`, with paths relative to it. `existing` is an existing directory at or
// above `path`. Unless `all` is set, a removed tree becomes one row.
FsResult<std::vector<TrashRow>> ReadTrash(AreaCommand& run, const std::string& existing, const std::string& path,
                                          bool all) {
  TrashRows rows;
  run.Doing("Reading the trash");
  const FsStatus listed = run.fs().ListTrash(existing, [&](TrashEntry entry) {
    if (auto below = PathBelow(path, JoinPath(existing, entry.path))) {
      entry.path = std::move(*below);
      rows.Add(entry, !all && entry.directory_removed && !entry.path.empty());
    }
    return run.Step();
  });
  if (!listed) return std::unexpected(listed.error());
  return rows.Take();
}

// Returns how many trash entries would expire at once if the retention of `dir` were shortened to `keep`. May
// overcount, by including entries of subdirectories that have their own trash setting.
FsResult<uint64_t> CountExpiring(AreaCommand& run, const Location& dir, std::chrono::seconds keep) {
  TRY_ASSIGN(const TrashInfo trash, run.fs().GetTrash(dir.path));
  const auto inode = [&](const std::string& path) { return run.fs().Stat(path).value_or(FileInfo()).inode; };
  if (keep >= trash.keep || inode(trash.directory) != inode(dir.path)) return 0;
  uint64_t names = 0;
  run.Doing("Reading the trash");
  const FsStatus listed = run.fs().ListTrash(dir.path, [&](const TrashEntry& entry) {
    names += entry.expires - entry.removed >= trash.keep && entry.expires - trash.keep + keep <= run.now();
    return true;
  });
  if (!listed) return std::unexpected(listed.error());
  return names;
}

int SwitchTrash(AreaCommand& run, bool on, const Arguments& arguments) {
  Location dir;
  std::optional<std::chrono::seconds> keep;
  run.Path("DIR", &dir, kDirHelp);
  run.Value("keep", &keep, ParsePeriod, "How long removed files stay, as 12h or 30d (default: as before, at first 7d)",
            "TIME");
  bool force = false;
  run.options().Flag("force", &force, "Shorten --keep even if that deletes what is in the trash");
  if (auto exit = run.Start(arguments)) return *exit;
  if (keep && !force) {
    const auto names = CountExpiring(run, dir, *keep);
    if (!names) return run.Fail("read the trash of", dir, names.error());
    if (*names) return run.Fail(KeepWouldDelete(*keep, Count(*names, "name") + " in the trash"));
  }
  if (auto set = run.fs().SetTrash(dir.path, on, keep); !set)
    return run.Fail(on ? "turn on the trash of" : "turn off the trash of", dir, set.error());
  const auto trash = run.fs().GetTrash(dir.path);
  if (!trash) return run.Fail("read the new trash setting of", dir, trash.error());
  const std::string text =
      on ? fmt::format(
               "Trash is on for {}: what is removed from now on stays for {}.\nTo bring it back: shoal undelete PATH",
               dir.Shown(), FormatPeriod(trash->keep))
         : fmt::format("Trash is off for {}. What is in it stays until it expires.\nTo delete that now: {}",
                       dir.Shown(), run.Suggest("trash empty", dir));
  return run.Answer(dir, TrashJson(*trash), text);
}

}  // namespace

int RunTrashOn(const Arguments& arguments) {
  AreaCommand run("trash on", "Keeps what is removed below a directory, so that 'shoal undelete' can bring it back.");
  run.options().Epilogue("For example: shoal trash on shoal:/home --keep 7d");
  return SwitchTrash(run, true, arguments);
}

int RunTrashOff(const Arguments& arguments) {
  AreaCommand run("trash off", "Stops keeping what is removed below a directory, even if one above it has trash.");
  run.options().Epilogue("For example: shoal trash off shoal:/home/ann/.cache");
  return SwitchTrash(run, false, arguments);
}

int RunTrashList(const Arguments& arguments) {
  AreaCommand run("trash list", "Lists what was removed below a directory and can be brought back, the oldest first.");
  Location dir;
  bool all = false;
  run.Path("DIR", &dir, "Under a mount, or shoal:/a/b; also a file, or a path that was removed");
  run.options().Flag("a,all", &all, "Every name, instead of one line for a removed tree");
  run.options().Epilogue("For example: shoal trash list /mnt/shoal/home/ann");
  if (auto exit = run.Start(arguments)) return *exit;
  const auto fail = [&](const FsError& error) { return run.Fail("list the trash of", dir, error); };
  const auto existing = NearestDirectory(run.fs(), dir.path);
  if (!existing) return fail(existing.error());
  const auto trash = run.fs().GetTrash(*existing);
  if (!trash) return fail(trash.error());
  const auto rows = ReadTrash(run, *existing, dir.path, all);
  if (!rows) return fail(rows.error());
  if (const auto there = run.fs().Lstat(dir.path); rows->empty() && !there) return fail(there.error());

  uint64_t names = 0, bytes = 0;
  for (const TrashRow& row : *rows) {
    names += row.names;
    bytes += row.bytes;
  }
  nlohmann::ordered_json answer = TrashJson(*trash);
  if (run.json()) {
    answer.update({{"names", names}, {"bytes", bytes}});
    answer["entries"] = TrashRowsJson(*rows);
    return run.Answer(dir, answer, "");
  }
  std::string text = rows->empty() ? fmt::format("The trash has nothing of {}.\n", dir.Shown())
                                   : fmt::format("{}{}, {}. To bring something back: shoal undelete PATH\n",
                                                 TrashRowsText(*rows, dir), Count(names, "name"), FormatSize(bytes));
  text += trash->on ? fmt::format("Trash is on for {}, and keeps files for {}.", dir.At(trash->directory).Shown(),
                                  FormatPeriod(trash->keep))
                    : "Trash is off here. To turn it on: " + run.Suggest("trash on", dir.At(*existing));
  return run.Answer(dir, answer, text);
}

int RunTrashEmpty(const Arguments& arguments) {
  AreaCommand run("trash empty", "Deletes for good what was removed below a directory.");
  Location dir;
  run.Path("DIR", &dir, kDirHelp, {.destroys = true});
  run.options().Epilogue("Nobody is asked, and there is no way back.\nFor example: shoal trash empty shoal:/home/ann");
  if (auto exit = run.Start(arguments)) return *exit;
  run.Doing("Emptying the trash");
  const auto names = run.fs().EmptyTrash(dir.path);
  if (!names) {
    return run.Fail("empty the trash of", dir, names.error(),
                    names.error().number == EACCES ? run.Suggest("trash list", dir) : "");
  }
  return run.Answer(dir, {{"names", *names}},
                    *names ? fmt::format("Deleted {} from the trash of {}.", Count(*names, "name"), dir.Shown())
                           : fmt::format("The trash has nothing of {}.", dir.Shown()));
}

}  // namespace shoal::cli
