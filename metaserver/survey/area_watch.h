// AreaWatch: trash, quotas and snapshots for the overview and the metrics.
#pragma once

#include <map>
#include <string>

#include "common/proto/events.pb.h"
#include "metaserver/survey/area_gauges.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Background;
class HandIn;
class Sessions;

// Paths are looked up when an area is new, and then once a minute. Does nothing while there are no areas.
// Namespace thread; owner: ChunkService.
class AreaWatch {
 public:
  AreaWatch(Metrics& metrics, Background& background, Driver& driver, Store& store, const Sessions& sessions,
            const HandIn& hand_in, const AreaTable& areas)
      : background_(background),
        driver_(driver),
        store_(store),
        sessions_(sessions),
        hand_in_(hand_in),
        areas_(areas),
        gauges_(metrics) {}
  void Tick();
  // Sets `areas`.
  Task<void> Fill(pb::Overview* out);

 private:
  Task<void> FindPaths();
  Task<void> SetGauges();
  // Lists all areas whose directories exist.
  pb::AreasOverview Look() const;

  Background& background_;
  Driver& driver_;
  Store& store_;
  const Sessions& sessions_;
  const HandIn& hand_in_;
  const AreaTable& areas_;

  AreaGauges gauges_;
  std::map<InodeId, std::string> paths_;  // "": removed
  SteadyTime next_paths_{}, next_gauges_{};
};

}  // namespace shoal::meta
