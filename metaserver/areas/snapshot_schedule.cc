#include "metaserver/areas/snapshot_schedule.h"

#include "metaserver/areas/area_ops.h"
#include "metaserver/areas/retention.h"
#include "metaserver/sessions/mode.h"

namespace shoal::meta {
namespace {

constexpr Duration kAfterFailure = 60s;
constexpr size_t kExpiredAtOnce = 256;

}  // namespace

Task<Status> SnapshotSchedules::Run() {
  std::erase_if(retry_at_, [](const auto& entry) { return entry.second <= Now(); });
  if (ns_.mode.read_only()) co_return Status();
  std::map<InodeId, Duration> due;
  for (const auto& [id, area] : areas_.all()) {
    if (!retry_at_.contains(id) && IsDue(area, WallClock())) due[id] = Duration(area.record.schedule().every_ns());
  }
  for (const auto& [id, every] : due) {
    retry_at_[id] = SteadyTime::max();
    background_.Spawn(TakeOne(id, every));
  }
  co_return Status();
}

bool SnapshotSchedules::IsDue(const Area& area, int64_t now_ns) const {
  const int64_t every = area.record.schedule().every_ns();
  if (every <= 0) return false;
  const pb::SnapshotRecord* last = areas_.LastScheduled(area);
  return !last || last->created_ns() / every != now_ns / every;
}

Task<void> SnapshotSchedules::TakeOne(InodeId directory, Duration every) {
  SnapshotMaker::Order order{.directory = directory, .scheduled = true};
  const Result<uint64_t> taken = co_await maker_.Take(std::move(order));
  auto expire = [&](View& view) { return Expire(view, directory); };
  (void)co_await ns_.driver.Execute(expire);  // if this fails, expiry is retried with the next snapshot
  // A directory in the trash keeps its schedule, and its snapshots fail with kNotFound. Don't report that as a failure.
  const bool failed = !taken && taken.error().code != ErrorCode::kNotFound && !background_.stopping();
  const std::string why = failed ? taken.error().message : "";
  const Area* area = areas_.Find(directory);
  const bool news = failed && area && area->schedule_failure != why;
  areas_.NoteScheduleFailure(directory, why);
  retry_at_.erase(directory);
  if (!taken)
    retry_at_[directory] = Now() + (taken.error().code == ErrorCode::kNotReady ? 1s : std::min(every, kAfterFailure));
  const Author nobody;
  if (news)
    co_await NoteAtArea(ns_, journal_, EventKind::kSnapshotFailed, directory, "no snapshot was taken: " + why, nobody);
}

Status SnapshotSchedules::Expire(View& view, InodeId directory) const {
  const Area* area = areas_.Find(directory);
  if (!area || !area->record.has_schedule()) return {};
  std::vector<uint64_t> expired =
      ExpiredSnapshots(areas_, *area, area->record.schedule(), area->record.retention(), view.now_ns());
  expired.resize(std::min(expired.size(), kExpiredAtOnce));
  for (const uint64_t number : expired) view.MutableSnapshot(number)->set_state(pb::SnapshotRecord::DELETING);
  return {};
}

}  // namespace shoal::meta
