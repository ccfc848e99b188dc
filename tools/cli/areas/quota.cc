// shoal quota set|show|remove DIR: limits on what a directory holds.
#include <fmt/format.h>

#include "common/base/limits.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/owners.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

std::string WhenFull(const QuotaRow& quota) {
  if (quota.counting) return "still counting";
  if (quota.bytes >= quota.max_bytes || quota.files >= quota.max_files) return "now";
  return quota.full_in ? "in " + FormatDuration(std::max<Duration>(*quota.full_in, 1s)) : "-";
}

int AnswerWithQuotas(AreaCommand& run, const Location& dir, const AreaList& areas, bool with_own = false) {
  auto own = nlohmann::ordered_json::array();
  const std::string first = with_own ? OwnUsage(run, dir, areas, &own) : "";
  Table table({"directory", ">size", ">limit", ">use", ">files", ">limit", ">use", "full"});
  auto list = nlohmann::ordered_json::array();
  std::string notes;
  for (const QuotaRow& quota : QuotaRows(areas)) {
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
  for (const pb::AreaInfo& area : areas) notes += OwnersNote(run, dir, area);
  if (dir.hides_above) notes += "Quotas above the mounted directory are not shown. To see what they leave: df\n";
  nlohmann::ordered_json answer{{"quotas", list}};
  if (!own.empty()) answer["own"] = own;
  if (!table.empty() || dir.hides_above)
    return run.Answer(dir, answer, first + (table.empty() ? "" : table.Text()) + notes);
  const std::string none = dir.path.empty() ? "No directory has a quota." : dir.Shown() + " is under no quota.";
  return run.Answer(dir, answer, none + " To set one: shoal quota set DIR --size 1TB");
}

}  // namespace

int RunQuotaSet(const Arguments& arguments) {
  AreaCommand run("quota set", "Limits the size and the number of the files below a directory, in all or by owner.");
  Location dir;
  std::optional<uint64_t> size, files;
  run.Path("DIR", &dir, kDirHelp);
  run.Value("size", &size, ParseSizeLimit, "Sum of the file sizes, as 500GB or 5TB (powers of 1024), or 'unlimited'",
            "SIZE");
  run.Value("files", &files, ParseCountLimit, "Files, directories and links, as 50000 or 1M, or 'unlimited'", "N");
  OwnerOptions owner;
  owner.Declare(run, "Set");
  run.options().Epilogue(
      "A limit that is not given stays. Copies, trash and snapshots do not count.\n"
      "For example: shoal quota set shoal:/scratch --size 5TB --files 1000000\n"
      "To count by owner without limits: shoal quota set shoal:/scratch --each-user --size unlimited");
  if (auto exit = run.Parse(arguments)) return *exit;
  if (!size && !files) return run.Fail(Failure::Usage("a limit is missing: --size 5TB, --files 1000000, or both"));
  auto of_owner = owner.Request();
  if (!of_owner) return run.Fail(of_owner.error());
  if (auto failure = run.Connect()) return run.Fail(*failure);
  if (*of_owner) {
    if (size) (*of_owner)->mutable_limits()->set_max_bytes(*size);
    if (files) (*of_owner)->mutable_limits()->set_max_files(*files);
    return ChangeOwnerLimits(run, dir, **of_owner);
  }
  run.Doing("Counting what the directory holds");
  if (auto set = run.fs().SetQuota(dir.path, size, files); !set) return run.Fail("set the quota of", dir, set.error());
  const auto areas = run.AreasOver(dir, true);
  if (!areas) return run.Fail("read the quota that was just set on", dir, areas.error());
  return AnswerWithQuotas(run, dir, *areas);
}

int RunQuotaShow(const Arguments& arguments) {
  AreaCommand run("quota show", "Shows quotas, their usage, and when they will be full at the recent rate.");
  Location dir;
  run.Path("DIR", &dir, "Only the quotas over this path, the nearest first (default: all)", {}, false);
  bool users = false, groups = false;
  run.options().Flag("users", &users, "Show each user's usage instead, the largest first");
  run.options().Flag("groups", &groups, "The same for groups");
  run.options().Epilogue(
      "Whoever may not manage the directory sees only their own user and groups.\n"
      "For example: shoal quota show /mnt/shoal/scratch --users");
  if (auto exit = run.Start(arguments)) return *exit;
  if (auto left = LeaveSnapshot(run.fs(), dir); !left) return run.Fail("read", dir, left.error());
  const auto areas = run.AreasOver(dir, true);
  if (!areas && dir.path.empty() && areas.error().number == EACCES)
    return run.Fail("read the quotas of", dir.At("/"), areas.error(), "name a directory: shoal quota show DIR");
  if (!areas) return run.Fail("read the quotas of", dir.path.empty() ? dir.At("/") : dir, areas.error());
  if (users || groups) return ShowOwners(run, dir, *areas, users, groups);
  return AnswerWithQuotas(run, dir, *areas, !dir.path.empty());
}

int RunQuotaRemove(const Arguments& arguments) {
  AreaCommand run(
      "quota remove",
      "Removes a directory's quota with all limits of owners in it, or only some of those. Its files stay.");
  Location dir;
  run.Path("DIR", &dir, kDirHelp);
  OwnerOptions owner;
  owner.Declare(run, "Remove only");
  run.options().Epilogue("For example: shoal quota remove shoal:/scratch");
  if (auto exit = run.Parse(arguments)) return *exit;
  auto of_owner = owner.Request();
  if (!of_owner) return run.Fail(of_owner.error());
  if (auto failure = run.Connect()) return run.Fail(*failure);
  if (*of_owner) {
    (*of_owner)->set_remove(true);
    return ChangeOwnerLimits(run, dir, **of_owner);
  }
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
