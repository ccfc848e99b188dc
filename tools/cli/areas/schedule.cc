// shoal snapshot schedule DIR: which snapshots are taken, and how long they stay.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/words.h"

namespace shoal::cli {
namespace {

using Seconds = std::chrono::seconds;

Seconds SecondsOf(int64_t ns) { return std::chrono::ceil<Seconds>(Duration(ns)); }

Result<uint32_t> ParsePeriodCount(const std::string& text) {
  if (const std::optional<uint32_t> count = WholeNumber<uint32_t>(text)) return *count;
  return Fail(ErrorCode::kInvalidArgument, fmt::format("'{}' is not a number of snapshots, such as 12", text));
}

// The options of `shoal snapshot schedule`, as the user gave them.
struct ScheduleFlags {
  std::optional<Seconds> every, keep;
  std::optional<uint32_t> daily, weekly, monthly;
  bool off = false, force = false;

  void Declare(AreaCommand& run) {
    run.Value("every", &every, ParsePeriod, "How often, as 15m, 1h or daily (default: as before)", "TIME");
    run.Value("keep", &keep, ParsePeriod, "How long each stays, as 30d or 2w (default: as before)", "TIME");
    run.Value("daily", &daily, ParsePeriodCount, "Also keep the first snapshot of the last N days (default: as before)",
              "N");
    run.Value("weekly", &weekly, ParsePeriodCount, "The same for weeks, which begin on Monday", "N");
    run.Value("monthly", &monthly, ParsePeriodCount, "The same for months. All three go by UTC", "N");
    run.options().Flag("off", &off, "End the schedule; its snapshots stay");
    run.options().Flag("force", &force, "Shorten --keep or lower a count even if that deletes snapshots");
  }
  bool has_counts() const { return daily || weekly || monthly; }
  pb::SnapshotRetention Counts() const {
    pb::SnapshotRetention counts;
    if (daily) counts.set_daily(*daily);
    if (weekly) counts.set_weekly(*weekly);
    if (monthly) counts.set_monthly(*monthly);
    return counts;
  }
  bool Lowers(const pb::SnapshotRetention& before) const {
    return (daily && *daily < before.daily()) || (weekly && *weekly < before.weekly()) ||
           (monthly && *monthly < before.monthly());
  }
};

// Returns text such as "30 daily and 12 monthly snapshots", or an empty string if all counts are 0.
std::string CountsText(const pb::SnapshotRetention& counts) {
  std::vector<std::string> parts;
  if (counts.daily()) parts.push_back(fmt::format("{} daily", counts.daily()));
  if (counts.weekly()) parts.push_back(fmt::format("{} weekly", counts.weekly()));
  if (counts.monthly()) parts.push_back(fmt::format("{} monthly", counts.monthly()));
  return parts.empty() ? "" : fmt::format("{} snapshots", fmt::join(parts, " and "));
}

// Returns the snapshot, quota and trash settings of `dir` itself, not inherited ones. Returns an empty record if it has
// none.
FsResult<pb::AreaRecord> OwnSettings(AreaCommand& run, const Location& dir) {
  TRY(run.fs().GetSnapshotSchedule(dir.path));  // fails for a path that can't have a schedule
  TRY_ASSIGN(const FileInfo info, run.fs().Stat(dir.path));
  TRY_ASSIGN(const pb::GetAreasResponse found, run.Ask(&client::Engine::GetAreas, dir, pb::GetAreasRequest()));
  return !found.areas().empty() && found.areas(0).inode() == info.inode ? found.areas(0).record() : pb::AreaRecord();
}

int ShowSchedule(AreaCommand& run, const Location& dir, bool changed, uint64_t expiring) {
  const auto own = OwnSettings(run, dir);
  if (!own) return run.Fail("read the schedule of", dir, own.error());
  const auto areas = run.AreasOver(dir, false);
  if (!areas) return run.Fail("read the schedule of", dir, areas.error());
  const bool on = own->schedule().every_ns() != 0;
  std::string text, failure;
  if (!on && changed) text = dir.Shown() + " has no schedule now. Its snapshots stay until you delete them.\n";
  if (!on && !changed) {
    text = fmt::format("{} has no schedule of its own. To set one: {}\n", dir.Shown(),
                       run.Suggest("snapshot schedule", dir, "--every 1h --keep 30d"));
  }
  if (!on && own->has_retention()) text += "A new schedule will keep " + CountsText(own->retention()) + " again.\n";
  for (const pb::AreaInfo& area : *areas) {
    const pb::SnapshotSchedule& schedule = area.record().schedule();
    if (!schedule.every_ns()) continue;
    text += fmt::format("A snapshot of {} is taken every {}, and kept for {}.\n", dir.At(area.path()).Shown(),
                        FormatPeriod(SecondsOf(schedule.every_ns())), FormatPeriod(SecondsOf(schedule.keep_ns())));
    if (area.record().has_retention()) text += "Beyond that, " + CountsText(area.record().retention()) + " stay.\n";
    if (area.schedule_failure().empty()) continue;
    text += fmt::format("The last one failed: {}. See 'shoal health'.\n", Printable(area.schedule_failure()));
    if (failure.empty()) failure = area.schedule_failure();
  }
  if (expiring) text += fmt::format("{} will be deleted when the next one is taken.\n", Count(expiring, "snapshot"));
  nlohmann::ordered_json answer{{"on", on},
                                {"every_seconds", SecondsOf(own->schedule().every_ns()).count()},
                                {"keep_seconds", SecondsOf(own->schedule().keep_ns()).count()},
                                {"daily", own->retention().daily()},
                                {"weekly", own->retention().weekly()},
                                {"monthly", own->retention().monthly()}};
  if (changed) answer["expiring"] = expiring;
  if (!failure.empty()) answer["failure"] = failure;
  return run.Answer(dir, answer, text);
}

std::expected<pb::SnapshotSchedule, Failure> WantedSchedule(const ScheduleFlags& flags, pb::SnapshotSchedule schedule) {
  if (flags.off) return pb::SnapshotSchedule();
  if (flags.every) schedule.set_every_ns(Duration(*flags.every).count());
  if (flags.keep) schedule.set_keep_ns(Duration(*flags.keep).count());
  if (schedule.every_ns() == 0 || schedule.keep_ns() == 0)
    return std::unexpected(Failure::Usage("a new schedule needs both --every and --keep, as in --every 1h --keep 30d"));
  if (schedule.keep_ns() >= schedule.every_ns()) return schedule;
  // Refuse a --keep that is shorter than --every, as it would delete the existing snapshots. The user has probably
  // swapped the two, or written 6m (minutes) for six months.
  return std::unexpected(Failure::Usage(
      fmt::format("--keep {} is shorter than --every {}: each would expire before the next",
                  FormatPeriod(SecondsOf(schedule.keep_ns())), FormatPeriod(SecondsOf(schedule.every_ns())))));
}

}  // namespace

int RunSnapshotSchedule(const Arguments& arguments) {
  AreaCommand run("snapshot schedule",
                  "Takes snapshots regularly and deletes the old ones. Without options, shows the schedule.");
  Location dir;
  ScheduleFlags flags;
  run.Path("DIR", &dir, kDirHelp);
  flags.Declare(run);
  run.options().Epilogue(
      "For example: shoal snapshot schedule shoal:/home --every 1h --keep 2d --daily 30 --monthly 12");
  if (auto exit = run.Parse(arguments)) return *exit;
  if (flags.off && (flags.every || flags.keep))
    return run.Fail(Failure::Usage("--off can't be combined with --every or --keep"));
  if (auto failure = run.Connect()) return run.Fail(*failure);
  if (!flags.off && !flags.every && !flags.keep && !flags.has_counts()) return ShowSchedule(run, dir, false, 0);
  const auto before = OwnSettings(run, dir);
  if (!before) return run.Fail("read the schedule of", dir, before.error());
  const auto wanted = WantedSchedule(flags, before->schedule());
  if (!wanted) return run.Fail(wanted.error());

  pb::GetAreasRequest trial;
  *trial.mutable_schedule() = *wanted;
  *trial.mutable_retention() = flags.Counts();
  const auto tried = run.Ask(&client::Engine::GetAreas, dir, trial);
  if (!tried) return run.Fail("read the schedule of", dir, tried.error());
  const bool shortens = flags.keep && (!before->has_schedule() || wanted->keep_ns() < before->schedule().keep_ns());
  const uint64_t expiring = shortens || flags.Lowers(before->retention()) ? tried->would_expire() : 0;
  if (expiring > 0 && !flags.force) {
    if (!flags.Lowers(before->retention())) return run.Fail(KeepWouldDelete(*flags.keep, Count(expiring, "snapshot")));
    return run.Fail(
        Failure::Of({ErrorCode::kNotEmpty, fmt::format("that would delete {} at once", Count(expiring, "snapshot"))},
                    "to keep one of them, give it a name with 'shoal snapshot rename'; then add --force"));
  }

  pb::SetAreaRequest request;
  *request.mutable_schedule() = *wanted;
  *request.mutable_retention() = flags.Counts();
  if (auto set = run.Ask(&client::Engine::SetArea, dir, request); !set)
    return run.Fail("set the schedule of", dir, set.error());
  return ShowSchedule(run, dir, true, expiring);
}

}  // namespace shoal::cli
