// SnapshotSchedules: takes and deletes snapshots by the clock.
#pragma once

#include <map>

#include "metaserver/areas/snapshot_maker.h"
#include "metaserver/events/journal.h"

namespace shoal::meta {

// A snapshot is due once in each period since 1970, so directories with like schedules share a pause. After each one,
// those that have expired are deleted (retention.h). Owner: AreaService; namespace thread.
class SnapshotSchedules {
 public:
  SnapshotSchedules(Background& background, const Namespace& ns, AreaTable& areas, Journal& journal,
                    SnapshotMaker& maker)
      : background_(background), ns_(ns), areas_(areas), journal_(journal), maker_(maker) {}

  // Begins those that are due, and waits for none of them.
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
  std::map<InodeId, SteadyTime> retry_at_;  // the greatest time: one is being taken
};

}  // namespace shoal::meta
