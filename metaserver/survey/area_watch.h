// AreaWatch: reports on trash, quotas and snapshots in the cluster overview and the metrics.
#pragma once

#include <map>
#include <string>

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/survey/area_gauges.h"
#include "metaserver/survey/owner_watch.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// Reports on the areas (directories) that have a trash, a quota or snapshots. Looks up their paths when an area is new,
// and then once a minute.
//
// Owned by ChunkService. Runs on the namespace thread.
class AreaWatch : ChunkContext {
 public:
  AreaWatch(const ChunkContext& context, Metrics& metrics, const AreaTable& areas)
      : ChunkContext(context), areas_(areas), gauges_(metrics), owners_(store_, areas) {}
  void Tick();
  // Fills in the field `areas` of `out`.
  Task<void> Fill(pb::Overview* out);

 private:
  Task<void> FindPaths();
  Task<void> SetGauges();
  // Returns the totals of all areas (directories with a trash, quota or snapshots), and a list of those that are in use
  // and still exist. Yields to the event loop now and then if there are many.
  Task<pb::AreasOverview> Look() const;

  const AreaTable& areas_;

  AreaGauges gauges_;
  OwnerWatch owners_;
  std::map<InodeId, std::string> paths_;  // each area's path; "" if its directory was removed
  SteadyTime next_paths_{}, next_gauges_{};
};

}  // namespace shoal::meta
