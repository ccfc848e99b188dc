#include "metaserver/survey/area_gauges.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/report/areas.h"

namespace shoal::meta {
namespace {

constexpr int64_t kNsInSecond = 1'000'000'000;

}  // namespace

template <typename Number>
void AreaGauges::Put(std::string_view name, const char* help, const std::string& path, Number value) {
  Series& series = series_[{path, name}];
  series.renewed = true;
  if (series.value) return series.value->store(static_cast<double>(value));
  series.value = std::make_shared<std::atomic<double>>(static_cast<double>(value));
  metrics_.gauge_function(
      std::string(name), help, [shared = series.value] { return shared->load(); },
      path.empty() ? "" : Label("path", path));
}

void AreaGauges::EndOthers() {
  for (auto at = series_.begin(); at != series_.end();) {
    if (std::exchange(at->second.renewed, false)) {
      ++at;
    } else {
      at->second.value->store(std::numeric_limits<double>::quiet_NaN());
      at = series_.erase(at);
    }
  }
}

void AreaGauges::SetTotals(const pb::AreasOverview& all) {
  Put("shoal_metaserver_trash_names", "Names in the trash", "", all.trash_names());
  Put("shoal_metaserver_trash_bytes", "Sum of the sizes of the files in the trash", "", all.trash_bytes());
  Put("shoal_metaserver_trash_purged_timestamp_seconds", "When the trash last gave way for lack of space", "",
      all.purged_early_ns() / kNsInSecond);
  Put("shoal_metaserver_snapshots", "Snapshots of all directories", "", all.snapshots());
  Put("shoal_metaserver_snapshot_bytes", "Replaced or deleted data that snapshots hold", "", all.snapshot_bytes());
}

void AreaGauges::Set(const pb::AreaInfo& area, const AreaTable& areas) {
  if (!areas.Find(InodeId(area.inode()))) return;
  if (area.record().has_quota() && !area.record().quota().counting()) SetQuota(area);
  if (area.record().has_schedule()) SetSchedule(area, areas);
}

void AreaGauges::SetQuota(const pb::AreaInfo& area) {
  const pb::QuotaRecord& quota = area.record().quota();
  const std::string& path = area.path();
  Put("shoal_metaserver_quota_used_bytes", "Sum of the sizes of the files under a quota", path, quota.usage().bytes());
  Put("shoal_metaserver_quota_used_files", "Inodes under a quota", path, quota.usage().files());
  if (quota.has_max_bytes()) Put("shoal_metaserver_quota_max_bytes", "A quota's size limit", path, quota.max_bytes());
  if (quota.has_max_files()) Put("shoal_metaserver_quota_max_files", "A quota's file limit", path, quota.max_files());
  if (!quota.has_owners()) return;
  Put("shoal_metaserver_quota_owners_near_limit", "1 if a user or group under a quota has used 90 % of a limit", path,
      std::ranges::any_of(area.owners(), IsOwnerNear) ? 1 : 0);
}

void AreaGauges::SetSchedule(const pb::AreaInfo& area, const AreaTable& areas) {
  Put("shoal_metaserver_snapshot_interval_seconds", "Time between a directory's scheduled snapshots", area.path(),
      area.record().schedule().every_ns() / kNsInSecond);
  int64_t newest_ns = 0;
  const std::set<uint64_t>& numbers = areas.all().at(InodeId(area.inode())).snapshots;
  for (auto number = numbers.rbegin(); number != numbers.rend() && newest_ns == 0; ++number) {
    const pb::SnapshotRecord& snapshot = areas.snapshots().at(*number);
    if (snapshot.scheduled() && snapshot.state() == pb::SnapshotRecord::READY) newest_ns = snapshot.created_ns();
  }
  Put("shoal_metaserver_snapshot_timestamp_seconds", "When a directory's newest scheduled snapshot was taken; 0: never",
      area.path(), newest_ns / kNsInSecond);
}

}  // namespace shoal::meta
