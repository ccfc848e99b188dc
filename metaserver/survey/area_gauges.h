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

// A series ends, by turning NaN, with its quota or schedule, or with this object. Namespace thread; owner: AreaWatch.
class AreaGauges {
 public:
  explicit AreaGauges(Metrics& metrics) : metrics_(metrics) {}
  ~AreaGauges() { EndOthers(); }
  AreaGauges(const AreaGauges&) = delete;
  AreaGauges& operator=(const AreaGauges&) = delete;

  void SetTotals(const pb::AreasOverview& all);
  void Set(const pb::AreaInfo& area, const AreaTable& areas);
  // Those that were not set since the last call.
  void EndOthers();

 private:
  struct Series {
    std::shared_ptr<std::atomic<double>> value;  // scrapers read it
    bool renewed = false;
  };
  void SetQuota(const pb::AreaInfo& area);
  void SetSchedule(const pb::AreaInfo& area, const AreaTable& areas);
  // `name`: a literal. `path` empty: no label.
  template <typename Number>
  void Put(std::string_view name, const char* help, const std::string& path, Number value);

  Metrics& metrics_;
  std::map<std::pair<std::string, std::string_view>, Series> series_;  // by path and name
};

}  // namespace shoal::meta
