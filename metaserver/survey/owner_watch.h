// OwnerWatch: the owners that the overview shows of each quota.
#pragma once

#include <map>
#include <vector>

#include "common/base/clock.h"
#include "common/proto/areas.pb.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// Reads all OwnerRecords, and keeps a few for each quota: the users with the most bytes, and the users and groups that
// are nearest to a limit. Namespace thread; owner: AreaWatch.
class OwnerWatch {
 public:
  OwnerWatch(Store& store, const AreaTable& areas) : store_(store), areas_(areas) {}

  // Reads the records again, unless that was done lately. With many owners, it is done less often.
  Task<void> Refresh();
  // Sets `owners`, the largest first.
  void Fill(pb::AreaInfo* area) const;

 private:
  Store& store_;
  const AreaTable& areas_;
  std::map<uint64_t, std::vector<pb::OwnerUsage>> notable_;  // by quota
  SteadyTime next_{};
};

}  // namespace shoal::meta
