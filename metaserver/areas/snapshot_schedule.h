// SnapshotSchedules: takes scheduled snapshots of directories, and deletes the expired ones.
#pragma once

#include <map>

#include "metaserver/areas/snapshot_maker.h"
#include "metaserver/events/journal.h"

namespace shoal::meta {

// Takes one snapshot of a directory in each period of its schedule. Periods are counted from 1970, so directories with
// the same period are due together and can share one pause of the clients' writes. After each attempt, the directory's
// expired snapshots are deleted (retention.h). Owned by AreaService; runs on the namespace thread.
class SnapshotSchedules {
 public:
  SnapshotSchedules(Background& background, const Namespace& ns, AreaTable& areas, Journal& journal,
                    SnapshotMaker& maker)
      : background_(background), ns_(ns), areas_(areas), journal_(journal), maker_(maker) {}

  // Starts taking every snapshot that is due, and returns without waiting for them.
  Task<Status> Run();

 private:
  bool IsDue(const Area& area, int64_t now_ns) const;
  Task<void> TakeOne(InodeId directory, Duration every);
  Status Expire(View& view, InodeId directory) const;

  Background& background_;
  const Namespace& ns_;
  AreaTable& areas_;
  Journal& journal_;
  SnapshotMaker& maker_;
  // By directory, the earliest time to retry a failed snapshot. SteadyTime::max() while a snapshot is being taken.
  std::map<InodeId, SteadyTime> retry_at_;
};

}  // namespace shoal::meta
