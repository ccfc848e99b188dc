#include "metaserver/txn/area_table.h"

#include "metaserver/db/metadata_format.h"
#include "metaserver/db/scans.h"

namespace shoal::meta {

Task<Status> AreaTable::Load(Store& store) {
  CO_TRY(co_await LoadKind<pb::ClusterRecord>(store, KeyKind::kCluster, this));
  CO_TRY(co_await LoadKind<pb::AreaRecord>(store, KeyKind::kArea, this));
  CO_TRY(co_await LoadKind<pb::SnapshotRecord>(store, KeyKind::kSnapshot, this));
  CO_TRY(co_await LoadKind<pb::FeedState>(store, KeyKind::kFeed, this));
  co_return co_await LoadKind<pb::SnapshotCounter>(store, KeyKind::kSnapshotCounter, this);
}

void AreaTable::Follow(const Key& key, const Message* record) {
  switch (key.kind()) {
    case KeyKind::kArea: return FollowArea(InodeId(key.number(0)), static_cast<const pb::AreaRecord*>(record));
    case KeyKind::kSnapshot: return FollowSnapshot(key.number(0), static_cast<const pb::SnapshotRecord*>(record));
    case KeyKind::kSnapshotCounter:
      if (record) last_snapshot_ = static_cast<const pb::SnapshotCounter*>(record)->last();
      return;
    case KeyKind::kFeed:
      if (record) feeds_[key.number(0)] = *static_cast<const pb::FeedState*>(record);
      else feeds_.erase(key.number(0));
      return;
    case KeyKind::kCluster:
      if (!record) return;
      for (const std::string& feature : static_cast<const pb::ClusterRecord*>(record)->features()) {
        uses_trash_ |= feature == kTrashFeature;
        uses_clones_ |= feature == kClonesFeature;
        uses_snapshots_ |= feature == kSnapshotsFeature;
        // A restart may have interrupted the deletion of a removed quota's per-user and per-group records, so trigger
        // that cleanup again.
        if (feature == kOwnersFeature) ++ended_owner_quotas_;
      }
      return;
    default: return;
  }
}

void AreaTable::FollowArea(InodeId directory, const pb::AreaRecord* record) {
  Area& area = areas_[directory];
  const uint64_t before = area.record.quota().id(), now = record ? record->quota().id() : 0;
  if (before != now) quotas_.erase(before);
  if (before != now && area.record.quota().has_owners()) ++ended_owner_quotas_;
  if (before != now && now) quotas_[now] = directory;
  if (record) area.record = *record;
  else areas_.erase(directory);
}

void AreaTable::FollowSnapshot(uint64_t number, const pb::SnapshotRecord* record) {
  pb::SnapshotRecord& snapshot = snapshots_[number];
  if (const auto area = areas_.find(InodeId(snapshot.area())); kept_.erase(number) && area != areas_.end()) {
    area->second.snapshots.erase(number);
    area->second.names.erase(snapshot.name());
  }
  if (!record) {
    deleting_.erase(number);
    snapshots_.erase(number);
    return;
  }
  snapshot = *record;
  if (snapshot.state() == pb::SnapshotRecord::DELETING) {
    deleting_.insert(number);
    return;
  }
  kept_.insert(number);
  Area& area = areas_[InodeId(snapshot.area())];
  area.snapshots.insert(number);
  area.names[snapshot.name()] = number;
}

const Area* AreaTable::Find(InodeId directory) const {
  const auto found = areas_.find(directory);
  return found == areas_.end() ? nullptr : &found->second;
}

const pb::FeedSettings* AreaTable::SettingsOfFeed(uint64_t id) const {
  const auto found = feeds_.find(id);
  const Area* area = found == feeds_.end() ? nullptr : Find(InodeId(found->second.directory()));
  return area && area->record.feed().id() == id ? &area->record.feed() : nullptr;
}

Result<const pb::SnapshotRecord*> AreaTable::NeedSnapshot(uint64_t number) const {
  const auto found = snapshots_.find(number);
  if (found != snapshots_.end() && found->second.state() == pb::SnapshotRecord::READY) return &found->second;
  return Fail(ErrorCode::kStale, "the snapshot was deleted");
}

const pb::SnapshotRecord* AreaTable::LastScheduled(const Area& area) const {
  for (auto number = area.snapshots.rbegin(); number != area.snapshots.rend(); ++number) {
    if (const pb::SnapshotRecord& snapshot = snapshots_.at(*number); snapshot.scheduled()) return &snapshot;
  }
  return nullptr;
}

uint64_t AreaTable::NewestSnapshot(InodeId area, uint64_t up_to) const {
  const Area* found = Find(area);
  if (area && !found) return 0;
  const std::set<uint64_t>& numbers = found ? found->snapshots : kept_;
  const auto behind = numbers.upper_bound(up_to);
  return behind == numbers.begin() ? 0 : *std::prev(behind);
}

void AreaTable::NoteScheduleFailure(InodeId directory, std::string why) {
  if (const auto found = areas_.find(directory); found != areas_.end()) found->second.schedule_failure = std::move(why);
}

}  // namespace shoal::meta
