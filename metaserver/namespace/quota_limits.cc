#include "metaserver/namespace/quota_limits.h"

#include <algorithm>

#include "common/base/limits.h"

namespace shoal::meta {
namespace {

constexpr Duration kSampleEvery = 12h;  // between usage samples, so growth is measured over roughly the last day
constexpr double kFarthestNs = 1e18;    // about 30 years; a quota that would fill later gets no forecast

void TakeSample(const pb::Usage& usage, int64_t now_ns, pb::UsageSample* sample) {
  sample->set_time_ns(now_ns);
  sample->set_bytes(usage.bytes());
  sample->set_files(usage.files());
}

uint64_t Left(uint64_t limit, int64_t used) { return limit - std::min<uint64_t>(limit, std::max<int64_t>(used, 0)); }

std::optional<int64_t> FullIn(const pb::QuotaRecord& quota, int64_t now_ns) {
  if (quota.counting()) return std::nullopt;
  // Growth is normally measured from the older of two usage samples. But samples are taken only when the usage changes,
  // so after an idle interval both are old; use the newer one then.
  const bool idle = Duration(now_ns - quota.newer().time_ns()) >= kSampleEvery;
  const pb::UsageSample& then = idle ? quota.newer() : quota.older();
  const auto elapsed = static_cast<double>(now_ns - then.time_ns());
  double soonest = kFarthestNs;
  auto consider = [&](uint64_t free, int64_t now, int64_t before) {
    const double grown = static_cast<double>(now) - static_cast<double>(before);
    if (free == 0) soonest = 0;
    if (free != kNoLimit && grown > 0 && elapsed > 0)
      soonest = std::min(soonest, static_cast<double>(free) / grown * elapsed);
  };
  consider(FreeBytes(quota), quota.usage().bytes(), then.bytes());
  consider(FreeFiles(quota), quota.usage().files(), then.files());
  return soonest < kFarthestNs ? std::optional(static_cast<int64_t>(soonest)) : std::nullopt;
}

}  // namespace

uint64_t FreeBytes(const pb::QuotaRecord& quota) {
  return quota.has_max_bytes() ? Left(quota.max_bytes(), quota.usage().bytes()) : kNoLimit;
}

uint64_t FreeFiles(const pb::QuotaRecord& quota) {
  return quota.has_max_files() ? Left(quota.max_files(), quota.usage().files()) : kNoLimit;
}

void RestartSamples(pb::QuotaRecord* quota, int64_t now_ns) {
  TakeSample(quota->usage(), now_ns, quota->mutable_older());
  *quota->mutable_newer() = quota->older();
}

void FillAreaInfo(const AreaTable& areas, InodeId directory, int64_t now_ns, pb::AreaInfo* info) {
  const Area& area = areas.all().at(directory);
  info->set_inode(directory.value);
  *info->mutable_record() = area.record;
  if (area.record.has_schedule()) info->set_schedule_failure(area.schedule_failure);
  if (const auto feed = areas.feeds().find(area.record.feed().id()); feed != areas.feeds().end())
    *info->mutable_feed() = feed->second;
  for (uint64_t number : area.snapshots) {
    const pb::SnapshotRecord& snapshot = areas.snapshots().at(number);
    if (snapshot.state() != pb::SnapshotRecord::READY) continue;
    info->set_snapshots(info->snapshots() + 1);
    info->set_snapshot_bytes(info->snapshot_bytes() + snapshot.bytes());
    info->set_newest_snapshot_ns(snapshot.created_ns());
  }
  if (const std::optional<int64_t> full_in = FullIn(area.record.quota(), now_ns)) info->set_full_in_ns(*full_in);
}

void RollSamples(pb::QuotaRecord* quota, int64_t now_ns) {
  if (const Duration age(now_ns - quota->newer().time_ns()); age >= 2 * kSampleEvery) {
    // The usage has not changed for at least one sampling interval, so record it as a sample from one interval ago.
    RestartSamples(quota, now_ns - kSampleEvery.count());
  } else if (age >= kSampleEvery) {
    *quota->mutable_older() = quota->newer();
    TakeSample(quota->usage(), now_ns, quota->mutable_newer());
  }
}

}  // namespace shoal::meta
