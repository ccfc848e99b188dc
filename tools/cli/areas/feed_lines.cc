// shoal changes list and shoal watch: a line for each change.
#include <fmt/format.h>
#include <sys/stat.h>

#include <cerrno>
#include <filesystem>

#include "common/os/files.h"
#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/files/interrupt.h"

namespace shoal::cli {
namespace {

constexpr const char* kFollowedHelp = "A directory with a change feed, or anything below it; also a removed path";
constexpr const char* kUserHelp = "Only this user's changes, by name or number";

nlohmann::ordered_json ChangeJson(const ChangeEvent& change) {
  nlohmann::ordered_json line{{"change", ChangeKindName(change.kind)},
                              {"time", FormatTime(NanosecondsOf(change.time))}};
  if (change.kind != ChangeEvent::Kind::kHidden) {
    line["path"] = nullptr;
    if (change.path) PutName(line, "path", *change.path);
    if (!change.old_path.empty()) PutName(line, "old_path", change.old_path);
    line.update({{"type", TypeName(change.type)}, {"inode", change.inode}, {"uid", nullptr}, {"user", nullptr}});
    if (change.uid) line.update({{"uid", *change.uid}, {"user", UserName(*change.uid)}});
    PutName(line, "key", change.key);
    PutName(line, "host", change.host);
  }
  line["cursor"] = change.cursor;
  return line;
}

std::string ChangeText(const ChangeEvent& change, const Location& top) {
  const auto shown = [&](const std::string& path) {
    const std::string whole = JoinPath(top.typed, path);
    return change.type == FileType::kDirectory && !whole.ends_with('/') ? whole + "/" : whole;
  };
  std::string what = change.path ? shown(*change.path) : fmt::format("inode {}", change.inode);
  if (change.kind == ChangeEvent::Kind::kHidden) what = "changes in directories that you may not list";
  if (change.kind == ChangeEvent::Kind::kRenamed) what = shown(change.old_path) + " -> " + what;
  if (change.kind == ChangeEvent::Kind::kExchanged) what = JoinPath(top.typed, change.old_path) + " <-> " + what;
  const std::string who = (change.uid ? UserName(*change.uid) : "?") + (change.host.empty() ? "" : "@" + change.host) +
                          (change.key.empty() ? "" : " (key " + change.key + ")");
  return Printable(fmt::format("{}  {:16}  {:10}  {}", LocalTime(NanosecondsOf(change.time)), who,
                               ChangeKindName(change.kind), what));
}

void PrintChange(const AreaCommand& run, const ChangeEvent& change, const Location& top) {
  if (run.json()) run.PrintLine(ChangeJson(change));
  else fmt::print("{}\n", ChangeText(change, top));
}

// Prints a notice if the feed's records do not reach back to the time given with --since.
void PrintGap(const AreaCommand& run, const ChangeFeed& feed, std::optional<FileTime> since) {
  if (!since || *since > feed.complete_since()) return;
  const int64_t ns = NanosecondsOf(feed.complete_since());
  if (run.json()) run.PrintLine({{"change", "gap"}, {"time", FormatTime(ns)}});
  else fmt::print(stderr, "Changes before {} have expired, or were not recorded.\n", LocalTime(ns));
}

std::optional<Failure> FlushChanges() {
  if (fflush(stdout) == 0 && !ferror(stdout)) return std::nullopt;
  return Failure::Of({ErrorCode::kIo, "cannot write to standard output"}, "check where the output goes");
}

// Reports an error from reading the change feed. `after_gap` is the advice to print if changes were missed (ESTALE).
int FailToFollow(AreaCommand& run, const Location& path, const FsError& error, const std::string& after_gap) {
  std::string next = error.number == ESTALE ? after_gap : "";
  if (error.number == ENODATA)
    next = run.Suggest("changes on", path.At(NearestDirectory(run.fs(), path.path).value_or(path.path)));
  if (error.number == EPERM || error.number == EACCES)
    next = "run it as root or as the owner of the feed's directory, with the cluster's key or one that manages";
  return run.Fail("follow the changes of", path, error, next);
}

// The file named by --cursor, which stores the position in the change feed. With an empty name, nothing is read or
// saved.
class CursorFile {
 public:
  explicit CursorFile(const std::string& name) : path_(name) {}

  // Returns the saved position in the change feed, or "" if the file does not exist. An empty file is an error, since
  // its contents may have been lost.
  Result<std::string> Read() {
    if (struct stat found{}; stat(path_.c_str(), &found) == 0 && !S_ISREG(found.st_mode))
      return Fail(ErrorCode::kInvalidArgument, "that is not a regular file");
    const auto text = ReadSmallFile(RealFiles(), path_, kLongest);
    if (path_.empty() || (!text && text.error().code == ErrorCode::kNotFound)) return "";
    TRY(text);
    std::string_view rest = *text;
    if (rest.starts_with("\xEF\xBB\xBF")) rest.remove_prefix(3);
    rest.remove_prefix(std::min(rest.find_first_not_of(kSpace), rest.size()));
    if (rest.empty()) return Fail(ErrorCode::kInvalidArgument, "the file is empty; to begin now, remove it");
    return saved_ = rest.substr(0, rest.find_last_not_of(kSpace) + 1);
  }
  Status Save(const std::string& cursor) {
    if (path_.empty() || cursor == saved_) return {};
    TRY(ReplaceFile(RealFiles(), Whole().parent_path(), Whole().filename(), cursor + "\n"));
    saved_ = cursor;
    return {};
  }
  // Returns true if the cursor file is on a Shoal mount, below the directory with this inode number.
  bool IsBelow(uint64_t inode) const {
    const auto mounted = path_.empty() ? std::nullopt : FindMounted(Whole(), true).value_or(std::nullopt);
    if (!mounted) return false;
    for (std::string at = mounted->directory; PathBelow(mounted->mountpoint, at); at = ParentPath(at)) {
      struct stat directory {};
      if (stat(at.c_str(), &directory) == 0 && directory.st_ino == inode) return true;
      if (at == mounted->mountpoint) break;
    }
    return false;
  }

 private:
  static constexpr size_t kLongest = 4096;
  static constexpr const char* kSpace = " \t\r\n";

  std::filesystem::path Whole() const {
    std::error_code unknown;
    const std::filesystem::path whole = weakly_canonical(absolute(path_, unknown), unknown);
    return unknown ? path_ : whole;
  }

  const std::filesystem::path path_;
  std::string saved_;
};

Failure CursorFailure(const std::string& file, const std::string& why) {
  return Failure::Usage(
      Printable(fmt::format("--cursor {}: {}", file, why)),
      "name a file that an earlier 'shoal watch' has written, or a new one in a directory that exists");
}

// Prints changes until Ctrl-C or an error. The cursor is saved only after the output is flushed, so a crash may repeat
// lines but loses none.
int PrintChanges(AreaCommand& run, const Location& path, ChangeFeed& feed, CursorFile& file,
                 const std::string& after_gap) {
  for (;;) {
    const auto change = feed.Next(1s);
    if (!change && !Interrupted()) return FailToFollow(run, path, change.error(), after_gap);
    if (change && *change) PrintChange(run, **change, path);
    if (feed.pending() > 0 && !Interrupted()) continue;
    if (auto failure = FlushChanges()) return run.Fail(*failure);
    if (const Status saved = file.Save(feed.cursor()); !saved)
      return run.Fail(
          Failure::Of(saved.error(), "make room for the cursor's file; the next run repeats the last lines"));
    if (Interrupted()) return kExitInterrupted;
  }
}

}  // namespace

int RunChangesList(const Arguments& arguments) {
  AreaCommand run("changes list", "Lists who has changed what at and below a path, the oldest change first.");
  Location path;
  FollowOptions options;
  std::optional<FileTime> since;
  run.Path("PATH", &path, kFollowedHelp);
  run.Value("user", &options.uid, ParseUser, kUserHelp, "USER");
  run.Moment("since", &since,
             "Since when, as 2h, yesterday, 14:30 or \"2026-12-27 14:30\" (default: all that is kept)");
  run.options().Epilogue(
      "With --json it prints a line for each change, as 'shoal watch' does.\n"
      "For example: shoal changes list /mnt/shoal/shots --user ann --since 14:30");
  if (auto exit = run.Start(arguments)) return *exit;
  if (auto failure = run.CheckSince(since)) return run.Fail(*failure);
  const auto fail = [&](const FsError& error) { return FailToFollow(run, path, error, "run it again"); };
  options.since = since.value_or(FileTime());
  auto feed = run.fs().FollowChanges(path.path, options);
  if (!feed) return fail(feed.error());
  PrintGap(run, *feed, since);
  WatchCalls([](const Progress&) { return !Interrupted(); });
  uint64_t count = 0;
  for (; feed->is_behind() && !Interrupted() && !ferror(stdout); ++count) {
    const auto change = feed->Next();
    if (!change) return fail(change.error());
    if (!*change) break;
    PrintChange(run, **change, path);
  }
  if (auto failure = FlushChanges()) return run.Fail(*failure);
  if (Interrupted()) return kExitInterrupted;
  if (count > 0) return kExitDone;
  if (const auto there = run.fs().Lstat(path.path); !there && !since && !options.uid) return fail(there.error());
  if (!run.json()) {
    fmt::print("No such changes are recorded for {}. Its feed is complete since {}.\n", path.Shown(),
               LocalTime(NanosecondsOf(feed->complete_since())));
  }
  return kExitDone;
}

int RunWatch(const Arguments& arguments) {
  AreaCommand run("watch", "Prints the changes at and below a path as they happen, whichever machine makes them.");
  Location path;
  FollowOptions options;
  std::string name;
  run.Path("PATH", &path, kFollowedHelp);
  run.options().Text("cursor", &name, "Keep the place in this file, so that the next run goes on from there", "FILE");
  run.Value("user", &options.uid, ParseUser, kUserHelp, "USER");
  run.Moment("since", &options.since, "Without a saved place, begin then, as 2h or 14:30 (default: now)");
  run.options().Epilogue(
      "No change is left out: if some have expired, it fails with STALE, and you must rescan.\n"
      "After a crash, the last lines may be printed again.\n"
      "For example: shoal watch /mnt/shoal/shots --json --cursor shots.cursor");
  if (auto exit = run.Parse(arguments)) return *exit;
  if (run.options().Given("cursor") && name.empty()) return run.Fail(Failure::Usage("--cursor: the name is empty"));
  CursorFile file(name);
  const auto saved = file.Read();
  if (!saved) return run.Fail(CursorFailure(name, saved.error().message));
  options.cursor = *saved;
  if (auto failure = run.Connect()) return run.Fail(*failure);
  if (auto failure = run.CheckSince(options.since)) return run.Fail(*failure);
  WatchCalls([](const Progress&) { return !Interrupted(); });

  const std::string after_gap = (name.empty() ? "" : "remove " + Quoted(name) + ", ") +
                                std::string("watch again, and then rescan ") + path.Shown();
  auto feed = run.fs().FollowChanges(path.path, options);
  if (!feed && feed.error().number == EINVAL && !saved->empty())
    return run.Fail(CursorFailure(name, feed.error().message));
  if (!feed) return FailToFollow(run, path, feed.error(), after_gap);
  const auto there = run.fs().Lstat(path.path);
  if (!there && saved->empty() && !options.since) return FailToFollow(run, path, there.error(), after_gap);
  const std::string top = run.fs().GetChangeFeed(path.path).value_or(ChangeFeedInfo()).directory;
  if (!name.empty() && !top.empty() && file.IsBelow(run.fs().Stat(top).value_or(FileInfo()).inode))
    return run.Fail(Failure::Usage("--cursor: saving it would be a change in the feed", "keep the file elsewhere"));
  if (const Status written = file.Save(feed->cursor()); !written)
    return run.Fail(CursorFailure(name, written.error().message));
  if (const FsStatus shed = run.ShedLeases(*feed); !shed) return FailToFollow(run, path, shed.error(), after_gap);
  if (saved->empty()) PrintGap(run, *feed, options.since);
  fmt::print(stderr, "Watching {}; Ctrl-C ends it.\n", path.Shown());
  return PrintChanges(run, path, *feed, file, after_gap);
}

}  // namespace shoal::cli
