// AreaTable: the areas, snapshots and change feeds, in memory.
#pragma once

#include <map>
#include <set>
#include <string>
#include <unordered_map>

#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// A directory with trash, a quota, snapshots or a change feed. A plain value.
struct Area {
  pb::AreaRecord record;
  // Both without those that are being deleted.
  std::set<uint64_t> snapshots;
  std::map<std::string, uint64_t> names;
  std::string schedule_failure;  // in memory only
};

// Whether any owner of that kind has a limit, or may have one.
inline bool HasLimits(const pb::OwnerQuotas::Rules& rules) {
  return rules.exceptions() > 0 || rules.defaults().has_max_bytes() || rules.defaults().has_max_files();
}
inline bool HasOwnerLimits(const pb::QuotaRecord& quota) {
  return HasLimits(quota.owners().users()) || HasLimits(quota.owners().groups());
}

// All AreaRecords, SnapshotRecords and FeedStates, as of the last submitted batch: the Applier keeps it in step.
// Pointers into it are good until the next batch. Owner: FileSystem; namespace thread.
class AreaTable {
 public:
  Task<Status> Load(Store& store);
  // `record`: null when it is deleted. Other kinds are ignored.
  void Follow(const Key& key, const Message* record);

  const std::map<InodeId, Area>& all() const { return areas_; }
  const Area* Find(InodeId directory) const;
  // The directories by the ids of their quotas.
  const std::unordered_map<uint64_t, InodeId>& quotas() const { return quotas_; }
  const pb::QuotaRecord& QuotaOf(uint64_t id) const { return areas_.at(quotas_.at(id)).record.quota(); }

  const std::map<uint64_t, pb::SnapshotRecord>& snapshots() const { return snapshots_; }
  const std::set<uint64_t>& deleting() const { return deleting_; }
  // kStale unless it is ready.
  Result<const pb::SnapshotRecord*> NeedSnapshot(uint64_t number) const;
  uint64_t last_snapshot() const { return last_snapshot_; }  // that was ever taken
  bool IsOlderThanLast(uint64_t since) const { return last_snapshot_ > 0 && since <= last_snapshot_; }
  // The scheduled one that was taken last, and is not being deleted; null: there is none.
  const pb::SnapshotRecord* LastScheduled(const Area& area) const;
  // The newest one of an area (none: of any) up to a number, that is not being deleted; 0: there is none.
  uint64_t NewestSnapshot(InodeId area, uint64_t up_to) const;

  // By id, with those that have ended and still have records.
  const std::map<uint64_t, pb::FeedState>& feeds() const { return feeds_; }
  // Null: there is no such feed, or it has ended.
  const pb::FeedSettings* SettingsOfFeed(uint64_t id) const;

  // These stay true from the first use on.
  bool uses_trash() const { return uses_trash_; }
  bool shares_chunks() const { return uses_clones_ || uses_snapshots_; }
  // A client that knows no areas would bypass quotas and snapshots with its early answers. One that knows no owners
  // would let a user give files to a group that is at its limit.
  bool AllowsEarlyAnswers(bool knows_areas, bool knows_owners) const {
    return (knows_areas || (!uses_snapshots_ && quotas_.empty())) && (knows_owners || with_group_limits_ == 0);
  }
  // Rises whenever OwnerRecords may have been left without their quota; 0: there never were any.
  uint64_t ended_owner_quotas() const { return ended_owner_quotas_; }

  void NoteScheduleFailure(InodeId directory, std::string why);
  int64_t purged_early_ns = 0;  // see AreasOverview

 private:
  void FollowArea(InodeId directory, const pb::AreaRecord* record);
  void FollowSnapshot(uint64_t number, const pb::SnapshotRecord* record);

  std::map<InodeId, Area> areas_;
  std::unordered_map<uint64_t, InodeId> quotas_;
  std::map<uint64_t, pb::SnapshotRecord> snapshots_;
  std::set<uint64_t> kept_;  // of all areas, as Area::snapshots
  std::set<uint64_t> deleting_;
  std::map<uint64_t, pb::FeedState> feeds_;
  uint64_t last_snapshot_ = 0;
  int64_t with_group_limits_ = 0;  // quotas
  uint64_t ended_owner_quotas_ = 0;
  bool uses_trash_ = false, uses_clones_ = false, uses_snapshots_ = false;
};

}  // namespace shoal::meta
