// Which scheduled snapshots are kept.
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

// The `skipped_ns` of a snapshot that is taken now, after `last`. A pause of more than two intervals is an outage or a
// jump of the clock, which can't be told apart, and so is a step back. Neither makes any snapshot older.
int64_t SkippedAfter(const SnapshotTimes& last, int64_t every_ns, int64_t now_ns);

// Returns the indices of the snapshots that may go. `taken` is in the order of taking. Pure. A snapshot stays if either
// of these rules keeps it:
//  - It is younger than `keep_ns`, or fewer newer ones exist than fit into that time.
//  - It is the first of its day, week (from Monday) or month in UTC, and that period is among the newest N. A period is
//    out of those only when N later ones have a snapshot, and when the schedule has really run for that long.
// So neither an outage nor a wrong clock deletes a snapshot early.
std::vector<size_t> ChooseExpired(std::span<const SnapshotTimes> taken, const pb::SnapshotSchedule& schedule,
                                  const pb::SnapshotRetention& counts, int64_t now_ns);

// ChooseExpired for the scheduled snapshots of an area; returns their numbers.
std::vector<uint64_t> ExpiredSnapshots(const AreaTable& areas, const Area& area, const pb::SnapshotSchedule& schedule,
                                       const pb::SnapshotRetention& counts, int64_t now_ns);

}  // namespace shoal::meta
