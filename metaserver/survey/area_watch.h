// AreaWatch: trash, quotas and snapshots for the overview and the metrics.
#pragma once

#include <map>
#include <string>

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/survey/area_gauges.h"
#include "metaserver/survey/owner_watch.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// Paths are looked up when an area is new, and then once a minute. Does nothing while there are no areas.
// Namespace thread; owner: ChunkService.
class AreaWatch : ChunkContext {
 public:
  AreaWatch(const ChunkContext& context, Metrics& metrics, const AreaTable& areas)
      : ChunkContext(context), areas_(areas), gauges_(metrics), owners_(store_, areas) {}
  void Tick();
  // Sets `areas`.
  Task<void> Fill(pb::Overview* out);

 private:
  Task<void> FindPaths();
  Task<void> SetGauges();
  // Lists all areas whose directories exist, in several turns if they are many.
  Task<pb::AreasOverview> Look() const;

  const AreaTable& areas_;

  AreaGauges gauges_;
  OwnerWatch owners_;
  std::map<InodeId, std::string> paths_;  // "": removed
  SteadyTime next_paths_{}, next_gauges_{};
};

}  // namespace shoal::meta
