// shoal changes on|off|show: a directory's change feed.
#include <fmt/format.h>

#include <cerrno>

#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

Result<uint64_t> ParseFeedSize(const std::string& text) { return ParseSize(text); }

nlohmann::ordered_json FeedJson(const ChangeFeedInfo& feed) {
  nlohmann::ordered_json object{{"on", true},
                                {"keep_seconds", feed.keep.count()},
                                {"max_bytes", feed.max_bytes},
                                {"records", feed.records},
                                {"bytes", feed.bytes},
                                {"complete_since", FormatTime(NanosecondsOf(feed.complete_since))}};
  PutName(object, "directory", feed.directory);
  return object;
}

std::string FeedText(const ChangeFeedInfo& feed, const Location& path) {
  return fmt::format("Changes below {} are recorded, and kept for {} or up to {}.\n", path.At(feed.directory).Shown(),
                     FormatPeriod(feed.keep), FormatSize(feed.max_bytes));
}

// Returns the change feed that is set on `directory` itself, or nullopt if it has none or only inherits one.
FsResult<std::optional<ChangeFeedInfo>> OwnChangeFeed(FileSystem& fs, const std::string& directory) {
  TRY_ASSIGN(const FileInfo info, fs.Stat(directory));
  const auto feed = fs.GetChangeFeed(directory);
  if (!feed && feed.error().number == ENODATA) return std::nullopt;
  TRY(feed);
  TRY_ASSIGN(const FileInfo top, fs.Stat(feed->directory));
  return top.inode == info.inode ? std::optional(*feed) : std::nullopt;
}

// Returns true if the new `keep` or `size` may immediately delete records from the directory's change feed.
FsResult<bool> WouldExpire(AreaCommand& run, const Location& dir, std::optional<std::chrono::seconds> keep,
                           std::optional<uint64_t> size) {
  TRY_ASSIGN(const auto feed, OwnChangeFeed(run.fs(), dir.path));
  if (!feed || feed->records == 0) return false;
  return (size && *size < feed->bytes) || (keep && *keep < feed->keep && feed->complete_since + *keep <= run.now());
}

}  // namespace

int RunChangesOn(const Arguments& arguments) {
  AreaCommand run("changes on",
                  "Records who changes what below a directory, for 'shoal watch' and 'shoal changes list'.");
  Location dir;
  std::optional<std::chrono::seconds> keep;
  std::optional<uint64_t> size;
  bool force = false;
  run.Path("DIR", &dir, kDirHelp);
  run.Value("keep", &keep, ParsePeriod, "How long records stay, as 12h or 30d (default: as before, at first 7d)",
            "TIME");
  run.Value("size", &size, ParseFeedSize, "Above this the oldest records go (default: as before, at first 1GiB)",
            "SIZE");
  run.options().Flag("force", &force, "Lower --keep or --size even if that deletes records");
  run.options().Epilogue("For example: shoal changes on /mnt/shoal/shots --keep 7d");
  if (auto exit = run.Start(arguments)) return *exit;
  const auto fail = [&](const FsError& error) { return run.Fail("turn on the change feed of", dir, error); };
  const auto expires = force ? false : WouldExpire(run, dir, keep, size);
  if (!expires) return fail(expires.error());
  if (*expires) return run.Fail(LikelySlip("that may delete records of the change feed at once"));
  if (auto set = run.fs().SetChangeFeed(dir.path, true, keep, size); !set) return fail(set.error());
  const auto feed = run.fs().GetChangeFeed(dir.path);
  if (!feed) return run.Fail("read the new change feed of", dir, feed.error());
  return run.Answer(dir, FeedJson(*feed), FeedText(*feed, dir) + "To follow them: " + run.Suggest("watch", dir));
}

int RunChangesOff(const Arguments& arguments) {
  AreaCommand run("changes off", "Stops recording the changes below a directory, and deletes its records.");
  Location dir;
  run.Path("DIR", &dir, kDirHelp, {.destroys = true});
  run.options().Epilogue("Readers of the feed fail, and must rescan.\nFor example: shoal changes off shoal:/shots");
  if (auto exit = run.Start(arguments)) return *exit;
  const auto fail = [&](const FsError& error) { return run.Fail("turn off the change feed of", dir, error); };
  const auto own = OwnChangeFeed(run.fs(), dir.path);
  if (!own) return fail(own.error());
  if (auto set = *own ? run.fs().SetChangeFeed(dir.path, false) : FsStatus(); !set) return fail(set.error());
  std::string text = *own ? fmt::format("The change feed of {} is off, and its {} deleted.", dir.Shown(),
                                        Count((*own)->records, "record") + ((*own)->records == 1 ? " is" : " are"))
                          : fmt::format("{} has no change feed of its own.", dir.Shown());
  const auto above = run.fs().GetChangeFeed(dir.path);
  if (above) text += "\n" + FeedText(*above, dir);
  return run.Answer(dir, above ? FeedJson(*above) : nlohmann::ordered_json{{"on", false}}, text);
}

int RunChangesShow(const Arguments& arguments) {
  AreaCommand run("changes show", "Shows the change feed over a path: how much it has, and since when.");
  Location path;
  run.Path("PATH", &path, "Under a mount, or shoal:/a/b");
  run.options().Epilogue("For example: shoal changes show /mnt/shoal/shots");
  if (auto exit = run.Start(arguments)) return *exit;
  const auto fail = [&](const FsError& error) { return run.Fail("show the change feed of", path, error); };
  if (const auto there = run.fs().Stat(path.path); !there) return fail(there.error());
  const auto feed = run.fs().GetChangeFeed(path.path);
  if (!feed && feed.error().number != ENODATA) return fail(feed.error());
  if (!feed)
    return run.Answer(path, {{"on", false}},
                      "Changes are not recorded here. To begin: " + run.Suggest("changes on", path));
  return run.Answer(path, FeedJson(*feed),
                    FeedText(*feed, path) + fmt::format("The feed has {} ({}), and is complete since {}.",
                                                        Count(feed->records, "record"), FormatSize(feed->bytes),
                                                        LocalTime(NanosecondsOf(feed->complete_since))));
}

}  // namespace shoal::cli
