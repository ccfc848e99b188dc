#include "metaserver/areas/retention.h"

#include <chrono>

namespace shoal::meta {
namespace {

namespace chrono = std::chrono;

enum class Period { kDay, kWeek, kMonth };

// Returns the first day of the day, week or month that comes `later` periods after the one that contains `time_ns`.
chrono::sys_days StartOf(Period period, int64_t time_ns, int later = 0) {
  const chrono::sys_days day(chrono::floor<chrono::days>(chrono::nanoseconds(time_ns)));
  if (period == Period::kDay) return day + chrono::days(later);
  if (period == Period::kWeek) return day - (chrono::weekday(day) - chrono::Monday) + chrono::weeks(later);
  const chrono::year_month_day date(day);
  return (date.year() / date.month() + chrono::months(later)) / 1;
}

// Converts a time to whole seconds. Period starts are compared in seconds, because thousands of months overflow 64-bit
// nanoseconds.
chrono::sys_seconds SecondOf(int64_t time_ns) {
  return chrono::sys_seconds(chrono::floor<chrono::seconds>(chrono::nanoseconds(time_ns)));
}

// Returns whether the clock was set back between two snapshots. If so, the earlier snapshot's timestamp may be too
// late, so it must not displace the later snapshot as the first of a day, week or month.
bool ClockWentBack(const SnapshotTimes& before, const SnapshotTimes& after) {
  return after.created_ns <= before.created_ns || after.skipped_ns < before.skipped_ns;
}

void KeepFirstOfPeriods(std::span<const SnapshotTimes> taken, Period period, uint32_t count, std::vector<bool>* kept) {
  uint32_t later_periods = 0;
  for (size_t i = taken.size(); count > 0 && i-- > 0;) {
    const SnapshotTimes& one = taken[i];
    const bool same_period = i > 0 && StartOf(period, taken[i - 1].created_ns) == StartOf(period, one.created_ns);
    if (same_period && !ClockWentBack(taken[i - 1], one)) continue;
    // The newest snapshot's time, without the outages and clock jumps that have happened since `one` was taken.
    const int64_t steady_now_ns = taken.back().created_ns - (taken.back().skipped_ns - one.skipped_ns);
    if (later_periods++ < count || SecondOf(steady_now_ns) < StartOf(period, one.created_ns, static_cast<int>(count)))
      (*kept)[i] = true;
  }
}

}  // namespace

int64_t SkippedAfter(const SnapshotTimes& last, int64_t every_ns, int64_t now_ns) {
  const int64_t pause_ns = now_ns - last.created_ns;
  return last.skipped_ns + (pause_ns < 0 || pause_ns / 2 > every_ns ? pause_ns : 0);
}

std::vector<size_t> ChooseExpired(std::span<const SnapshotTimes> taken, const pb::SnapshotSchedule& schedule,
                                  const pb::SnapshotRetention& counts, int64_t now_ns) {
  if (schedule.every_ns() <= 0 || schedule.keep_ns() <= 0) return {};
  std::vector<bool> kept(taken.size());
  KeepFirstOfPeriods(taken, Period::kDay, counts.daily(), &kept);
  KeepFirstOfPeriods(taken, Period::kWeek, counts.weekly(), &kept);
  KeepFirstOfPeriods(taken, Period::kMonth, counts.monthly(), &kept);
  // If the clock went back right after a kept snapshot, keep the next snapshot too. It is the only evidence that the
  // kept one's timestamp may be too late.
  for (size_t i = taken.size(); i-- > 1;) kept[i] = kept[i] || (kept[i - 1] && ClockWentBack(taken[i - 1], taken[i]));
  const auto recent = static_cast<size_t>(schedule.keep_ns() / schedule.every_ns());
  std::vector<size_t> expired;
  for (size_t i = 0; i + recent < taken.size(); ++i) {
    if (!kept[i] && taken[i].created_ns < now_ns - schedule.keep_ns()) expired.push_back(i);
  }
  return expired;
}

std::vector<uint64_t> ExpiredSnapshots(const AreaTable& areas, const Area& area, const pb::SnapshotSchedule& schedule,
                                       const pb::SnapshotRetention& counts, int64_t now_ns) {
  std::vector<uint64_t> numbers, expired;
  std::vector<SnapshotTimes> taken;
  for (const uint64_t number : area.snapshots) {
    const pb::SnapshotRecord& snapshot = areas.snapshots().at(number);
    if (!snapshot.scheduled() || snapshot.state() != pb::SnapshotRecord::READY) continue;
    numbers.push_back(number);
    taken.push_back({snapshot.created_ns(), snapshot.skipped_ns()});
  }
  for (const size_t i : ChooseExpired(taken, schedule, counts, now_ns)) expired.push_back(numbers[i]);
  return expired;
}

}  // namespace shoal::meta
