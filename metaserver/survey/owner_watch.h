// OwnerWatch: selects the users and groups that the cluster overview shows for each quota.
#pragma once

#include <map>
#include <vector>

#include "common/base/clock.h"
#include "common/proto/areas.pb.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// Scans the usage records of all users and groups (OwnerRecord), and keeps a few for each quota: the users with the
// most bytes, and the users and groups that are nearest to a limit.
//
// Owned by AreaWatch. Runs on the namespace thread.
class OwnerWatch {
 public:
  OwnerWatch(Store& store, const AreaTable& areas) : store_(store), areas_(areas) {}

  // Scans the records again, unless that was done recently. The longer a scan takes, the longer the pause before the
  // next.
  Task<void> Refresh();
  // Sets the field `owners` of `area`, sorted by bytes used, largest first.
  void Fill(pb::AreaInfo* area) const;

 private:
  Store& store_;
  const AreaTable& areas_;
  std::map<uint64_t, std::vector<pb::OwnerUsage>> notable_;  // the users and groups to show, by quota
  SteadyTime next_{};
};

}  // namespace shoal::meta
