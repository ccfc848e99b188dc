// shoal quota set|show|remove DIR: limits on what a directory holds.
#include <fmt/format.h>

#include "common/base/limits.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

std::string WhenFull(const QuotaRow& quota) {
  if (quota.counting) return "still counting";
  if (quota.bytes >= quota.max_bytes || quota.files >= quota.max_files) return "now";
  return quota.full_in ? "in " + FormatDuration(std::max<Duration>(*quota.full_in, 1s)) : "-";
}

int AnswerWithQuotas(AreaCommand& run, const Location& dir, const std::vector<QuotaRow>& quotas) {
  Table table({"directory", ">size", ">limit", ">use", ">files", ">limit", ">use", "full"});
  auto list = nlohmann::ordered_json::array();
  std::string notes;
  for (const QuotaRow& quota : quotas) {
    const std::string shown = dir.At(quota.directory).Shown();
    const auto use = [&](uint64_t used, uint64_t limit) {
      return quota.counting || limit == kNoLimit ? "-" : FormatPercent(used, limit);
    };
    table.Row({shown, quota.counting ? "-" : FormatSize(quota.bytes),
               quota.max_bytes == kNoLimit ? "unlimited" : FormatSize(quota.max_bytes),
               use(quota.bytes, quota.max_bytes), quota.counting ? "-" : std::to_string(quota.files),
               quota.max_files == kNoLimit ? "unlimited" : std::to_string(quota.max_files),
               use(quota.files, quota.max_files), WhenFull(quota)});
    list.push_back(quota.Json());
    if (quota.bytes > quota.max_bytes) {
      notes += fmt::format("{} is {} over its limit. Nothing is deleted, but no file there can grow.\n", shown,
                           FormatSize(quota.bytes - quota.max_bytes));
    }
    if (quota.files > quota.max_files) {
      notes += fmt::format("{} is {} over its limit. Nothing is deleted, but nothing can be created there.\n", shown,
                           Count(quota.files - quota.max_files, "file"));
    }
    if (quota.max_bytes == 0 || quota.max_files == 0)
      notes += fmt::format("{} has a limit of 0, which allows nothing. To lift it, set it to 'unlimited'.\n", shown);
  }
  if (dir.hides_above) notes += "Quotas above the mounted directory are not shown. To see what they leave: df\n";
  if (!table.empty() || dir.hides_above)
    return run.Answer(dir, {{"quotas", list}}, (table.empty() ? "" : table.Text()) + notes);
  const std::string none = dir.path.empty() ? "No directory has a quota." : dir.Shown() + " is under no quota.";
  return run.Answer(dir, {{"quotas", list}}, none + " To set one: shoal quota set DIR --size 1TB");
}

}  // namespace

int RunQuotaSet(const Arguments& arguments) {
  AreaCommand run("quota set", "Limits the size and the number of the files below a directory.");
  Location dir;
  std::optional<uint64_t> size, files;
  run.Path("DIR", &dir, kDirHelp);
  run.Value("size", &size, ParseSizeLimit, "Sum of the file sizes, as 500GB or 5TB (powers of 1024), or 'unlimited'",
            "SIZE");
  run.Value("files", &files, ParseCountLimit, "Files, directories and links, as 50000 or 1M, or 'unlimited'", "N");
  run.options().Epilogue(
      "A limit that is not given stays. Copies, trash and snapshots do not count.\n"
      "For example: shoal quota set shoal:/scratch --size 5TB --files 1000000");
  if (auto exit = run.Parse(arguments)) return *exit;
  if (!size && !files) return run.Fail(Failure::Usage("a limit is missing: --size 5TB, --files 1000000, or both"));
  if (auto failure = run.Connect()) return run.Fail(*failure);
  run.Doing("Counting what the directory holds");
  if (auto set = run.fs().SetQuota(dir.path, size, files); !set) return run.Fail("set the quota of", dir, set.error());
  const auto areas = run.AreasOver(dir, true);
  if (!areas) return run.Fail("read the quota that was just set on", dir, areas.error());
  return AnswerWithQuotas(run, dir, QuotaRows(*areas));
}

int RunQuotaShow(const Arguments& arguments) {
  AreaCommand run("quota show", "Shows quotas, their usage, and when they will be full at the recent rate.");
  Location dir;
  run.Path("DIR", &dir, "Only the quotas over this path, the nearest first (default: all)", {}, false);
  run.options().Epilogue("For example: shoal quota show /mnt/shoal/scratch");
  if (auto exit = run.Start(arguments)) return *exit;
  if (auto left = LeaveSnapshot(run.fs(), dir); !left) return run.Fail("read", dir, left.error());
  const auto areas = run.AreasOver(dir, true);
  if (!areas && dir.path.empty() && areas.error().number == EACCES)
    return run.Fail("read the quotas of", dir.At("/"), areas.error(), "name a directory: shoal quota show DIR");
  if (!areas) return run.Fail("read the quotas of", dir.path.empty() ? dir.At("/") : dir, areas.error());
  return AnswerWithQuotas(run, dir, QuotaRows(*areas));
}

int RunQuotaRemove(const Arguments& arguments) {
  AreaCommand run("quota remove", "Removes a directory's quota. Its files stay.");
  Location dir;
  run.Path("DIR", &dir, kDirHelp);
  run.options().Epilogue("For example: shoal quota remove shoal:/scratch");
  if (auto exit = run.Start(arguments)) return *exit;
  const auto info = run.fs().Stat(dir.path);
  if (!info) return run.Fail("remove the quota of", dir, info.error());
  const auto areas = run.AreasOver(dir, false);
  const FsStatus removed = run.fs().RemoveQuota(dir.path);
  if (!removed) return run.Fail("remove the quota of", dir, removed.error());
  if (!areas) return run.Fail("read the remaining quotas of", dir, areas.error());
  bool had_one = false;
  std::string above;
  for (const pb::AreaInfo& area : *areas) {
    if (!area.record().has_quota()) continue;
    if (area.inode() == info->inode) had_one = true;
    else above += fmt::format(" That of {} still applies.", dir.At(area.path()).Shown());
  }
  const std::string text =
      had_one ? "Removed the quota of " + dir.Shown() + "." : dir.Shown() + " has no quota of its own.";
  return run.Answer(dir, {{"removed", had_one}}, text + above);
}

}  // namespace shoal::cli
