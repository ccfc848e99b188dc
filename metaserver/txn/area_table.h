// AreaTable: an in-memory table of snapshots, change feeds and areas (directories with a trash, quota, snapshots or
// feed).
#pragma once

#include <map>
#include <set>
#include <string>
#include <unordered_map>

#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// The in-memory state of a directory that has a trash, a quota, snapshots or a change feed.
struct Area {
  pb::AreaRecord record;
  // The numbers of this directory's snapshots, and the same numbers by snapshot name. Both omit snapshots that are
  // being deleted.
  std::set<uint64_t> snapshots;
  std::map<std::string, uint64_t> names;
  std::string schedule_failure;  // why the last scheduled snapshot failed; not stored on disk
};

// Returns whether the per-user or per-group quota `rules` may limit anybody: there is a default limit, or some user or
// group has limits of its own (`exceptions`).
inline bool HasLimits(const pb::OwnerQuotas::Rules& rules) {
  return rules.exceptions() > 0 || rules.defaults().has_max_bytes() || rules.defaults().has_max_files();
}
inline bool HasOwnerLimits(const pb::QuotaRecord& quota) {
  return HasLimits(quota.owners().users()) || HasLimits(quota.owners().groups());
}

// An in-memory copy of all AreaRecords, SnapshotRecords and FeedStates. The Applier updates it with each batch of
// changes that is submitted, so pointers into it are valid only until the next batch.
//
// Owned by FileSystem. Used on the namespace thread.
class AreaTable {
 public:
  Task<Status> Load(Store& store);
  // Updates the table for a change of the record at `key`. `record` is the new value, or null if it was deleted.
  // Ignores the kinds of record that the table does not track.
  void Follow(const Key& key, const Message* record);

  const std::map<InodeId, Area>& all() const { return areas_; }
  const Area* Find(InodeId directory) const;
  // Returns a map from each quota's id to its directory.
  const std::unordered_map<uint64_t, InodeId>& quotas() const { return quotas_; }
  const pb::QuotaRecord& QuotaOf(uint64_t id) const { return areas_.at(quotas_.at(id)).record.quota(); }

  const std::map<uint64_t, pb::SnapshotRecord>& snapshots() const { return snapshots_; }
  const std::set<uint64_t>& deleting() const { return deleting_; }
  // Returns the snapshot with this number, or kStale if it does not exist or is not in state READY.
  Result<const pb::SnapshotRecord*> NeedSnapshot(uint64_t number) const;
  // Returns the number of the latest snapshot ever taken, even if it was deleted since.
  uint64_t last_snapshot() const { return last_snapshot_; }
  bool IsOlderThanLast(uint64_t since) const { return last_snapshot_ > 0 && since <= last_snapshot_; }
  // Returns the area's latest scheduled snapshot that is not being deleted, or null if there is none.
  const pb::SnapshotRecord* LastScheduled(const Area& area) const;
  // Returns the highest snapshot number of `area` that is at most `up_to`, or 0 if there is none. Ignores snapshots
  // that are being deleted. If `area` is the null id, considers the snapshots of all areas.
  uint64_t NewestSnapshot(InodeId area, uint64_t up_to) const;

  // Returns the change feeds by id, including those that have ended but still have records.
  const std::map<uint64_t, pb::FeedState>& feeds() const { return feeds_; }
  // Returns the settings of change feed `id`, or null if there is no such feed or it has ended.
  const pb::FeedSettings* SettingsOfFeed(uint64_t id) const;

  // Returns whether the file system has ever used a trash.
  bool uses_trash() const { return uses_trash_; }
  // Returns whether the file system has ever used clones or snapshots.
  bool shares_chunks() const { return uses_clones_ || uses_snapshots_; }
  // Returns a counter that rises whenever per-user or per-group usage records (OwnerRecord) may have outlived their
  // quota and need deleting. It is 0 if the file system never had such records.
  uint64_t ended_owner_quotas() const { return ended_owner_quotas_; }

  void NoteScheduleFailure(InodeId directory, std::string why);
  int64_t purged_early_ns = 0;  // when files were last purged from a trash for lack of space

 private:
  void FollowArea(InodeId directory, const pb::AreaRecord* record);
  void FollowSnapshot(uint64_t number, const pb::SnapshotRecord* record);

  std::map<InodeId, Area> areas_;
  std::unordered_map<uint64_t, InodeId> quotas_;
  std::map<uint64_t, pb::SnapshotRecord> snapshots_;
  std::set<uint64_t> kept_;  // the numbers of all snapshots that are not being deleted
  std::set<uint64_t> deleting_;
  std::map<uint64_t, pb::FeedState> feeds_;
  uint64_t last_snapshot_ = 0;
  uint64_t ended_owner_quotas_ = 0;
  bool uses_trash_ = false, uses_clones_ = false, uses_snapshots_ = false;
};

}  // namespace shoal::meta
