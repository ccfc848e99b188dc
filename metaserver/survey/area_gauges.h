// AreaGauges: the metrics of trash, quotas and snapshots.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "common/base/metrics.h"
#include "common/proto/events.pb.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// Publishes gauges for trash, quotas and snapshots. A gauge becomes NaN when its quota or snapshot schedule is removed,
// or when this object is destroyed. Namespace thread; owner: AreaWatch.
class AreaGauges {
 public:
  explicit AreaGauges(Metrics& metrics) : metrics_(metrics) {}
  ~AreaGauges() { EndOthers(); }
  AreaGauges(const AreaGauges&) = delete;
  AreaGauges& operator=(const AreaGauges&) = delete;

  void SetTotals(const pb::AreasOverview& all);
  void Set(const pb::AreaInfo& area, const AreaTable& areas);
  // Sets to NaN, and forgets, each gauge that was not set since the previous call of EndOthers.
  void EndOthers();

 private:
  struct Series {
    std::shared_ptr<std::atomic<double>> value;  // shared with the threads that export metrics
    bool renewed = false;
  };
  void SetQuota(const pb::AreaInfo& area);
  void SetSchedule(const pb::AreaInfo& area, const AreaTable& areas);
  // Sets a gauge, creating it if needed. `name` must be a string literal. An empty `path` omits the "path" label.
  template <typename Number>
  void Put(std::string_view name, const char* help, const std::string& path, Number value);

  Metrics& metrics_;
  std::map<std::pair<std::string, std::string_view>, Series> series_;  // by path and name
};

}  // namespace shoal::meta
