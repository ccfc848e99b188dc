// Checks the records of areas (directories with a trash, quota, snapshots or change feed) and of their snapshots. An
// area record must belong to a directory with the flag `is_area`, unless it only keeps the trash of a deleted
// directory. The cluster record must list the features that the area uses.
#include <fmt/format.h>
#include <sys/stat.h>

#include <set>

#include "metaserver/check/invariants.h"
#include "metaserver/db/metadata_format.h"

namespace shoal::meta {
namespace {

Status CheckArea(CheckRun& run, const Key& key, const pb::AreaRecord& area) {
  if (area.has_trash()) run.NeedFeature(kTrashFeature, key);
  if (area.has_quota()) run.NeedFeature(kQuotasFeature, key);
  if (area.quota().key_root()) run.NeedFeature(kKeyRootsFeature, key);
  if (area.has_schedule()) run.NeedFeature(kSnapshotsFeature, key);
  if (area.quota().has_owners()) run.NeedFeature(kOwnersFeature, key);
  if (area.has_retention()) run.NeedFeature(kRetentionFeature, key);
  if (area.has_feed()) {
    run.NeedFeature(kFeedsFeature, key);
    TRY_ASSIGN(const auto feed, run.Get<pb::FeedState>(FeedKey(area.feed().id())));
    if (!feed || feed->directory() != key.number(0)) {
      run.Mendable("areas", key, "its change feed does not exist, so changes there can't be recorded", key,
                   CheckRun::Edit<pb::AreaRecord>([](auto& r) { r.clear_feed(); }));
    }
  }
  if (area.newest_snapshot() > run.last_snapshot)
    run.Problem("snapshots", key, "the number of its newest snapshot may be used again", kNext);
  const Key top = InodeKey(InodeId(key.number(0)));
  TRY_ASSIGN(const auto inode, run.Get<pb::InodeRecord>(top));
  if (!inode) {  // a deleted directory may keep this record only for a non-empty trash
    if (area.trash().names() == 0 || area.has_quota() || area.has_schedule() || area.has_feed())
      run.Problem("areas", key, "its directory does not exist", kNext);
  } else if (!S_ISDIR(inode->mode())) {
    run.Problem("areas", key, "its inode is not a directory", kNext);
  } else if (!inode->is_area()) {
    run.Mendable("areas", top, "it has trash, a quota or snapshots, but is not marked so", top,
                 CheckRun::Edit<pb::InodeRecord>([](auto& r) { r.set_is_area(true); }));
  }
  return {};
}

void CheckAreaOfSnapshot(CheckRun& run, const Key& key, const pb::SnapshotRecord& snapshot) {
  const uint64_t number = key.number(0);
  const auto area = run.areas.find(snapshot.area());
  if (area == run.areas.end()) {
    run.Problem("snapshots", key, fmt::format("its area {:x} does not exist", snapshot.area()), kNext);
  } else if (area->second.newest_snapshot() < number) {
    run.Problem("snapshots", key, "its area does not know of it, so its files may have been overwritten", kNext);
  }
}

}  // namespace

Status CheckAreas(CheckRun& run) {
  TRY_ASSIGN(const auto counter, run.Get<pb::SnapshotCounter>(SnapshotCounterKey()));
  if (counter) run.NeedFeature(kSnapshotsFeature, SnapshotCounterKey());
  run.last_snapshot = counter ? counter->last() : 0;
  TRY(ForEach<pb::AreaRecord>(run, KeyKind::kArea, [&](const Key& key, const pb::AreaRecord& area) {
    run.areas[key.number(0)] = area;
    return CheckArea(run, key, area);
  }));
  std::set<std::pair<uint64_t, std::string>> names;
  return ForEach<pb::SnapshotRecord>(run, KeyKind::kSnapshot, [&](const Key& key, const pb::SnapshotRecord& snapshot) {
    run.snapshots[key.number(0)] = snapshot;
    if (key.number(0) > run.last_snapshot)
      run.Problem("snapshots", key, "its number was never allocated, and may be used again", kNext);
    if (snapshot.state() == pb::SnapshotRecord::DELETING) return Status();
    if (snapshot.name().empty() || !names.emplace(snapshot.area(), snapshot.name()).second)
      run.Problem("snapshots", key, "it has no name of its own", kNext);
    CheckAreaOfSnapshot(run, key, snapshot);
    return Status();
  });
}

}  // namespace shoal::meta
