// Decides which scheduled snapshots are kept, and which have expired.
#pragma once

#include <span>
#include <vector>

#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// The times of a scheduled snapshot, as in its SnapshotRecord.
struct SnapshotTimes {
  int64_t created_ns = 0;
  int64_t skipped_ns = 0;
};

// Returns the `skipped_ns` for a snapshot that is taken now, after `last`: the running total of time that does not
// count toward the age of snapshots. The gap since `last` is added to it if the gap is negative or longer than two
// intervals (`every_ns`), because that means an outage or a clock jump.
int64_t SkippedAfter(const SnapshotTimes& last, int64_t every_ns, int64_t now_ns);

// Returns the indices of the snapshots that may be deleted. `taken` must be in the order of creation. Has no side
// effects. A snapshot stays if either of these rules keeps it:
//  - It is younger than `keep_ns`, or is among the newest `keep_ns / every_ns` snapshots.
//  - It is the first of its day, week (from Monday) or month in UTC, and that period is among the newest N, as set in
//    `counts`. A period expires only when N later periods have a snapshot, and the schedule has really run that long.
// So neither an outage nor a wrong clock deletes a snapshot early.
std::vector<size_t> ChooseExpired(std::span<const SnapshotTimes> taken, const pb::SnapshotSchedule& schedule,
                                  const pb::SnapshotRetention& counts, int64_t now_ns);

// Returns the numbers of the area's scheduled snapshots that may be deleted, according to ChooseExpired.
std::vector<uint64_t> ExpiredSnapshots(const AreaTable& areas, const Area& area, const pb::SnapshotSchedule& schedule,
                                       const pb::SnapshotRetention& counts, int64_t now_ns);

}  // namespace shoal::meta
