// What the metaserver knows of directories with trash, quotas or snapshots, beyond what the library tells.
#pragma once

#include <nlohmann/json.hpp>
#include <vector>

#include "common/proto/areas.pb.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

using AreaList = std::vector<pb::AreaInfo>;

// Those over a live inode, the nearest first. Without one: all, by path, which needs the cluster's key. `exact`: waits
// for what clients have buffered. An older metaserver has none.
Result<AreaList> ListAreas(Cluster& cluster, InodeId inode, bool exact);

// An area's quota. A plain value.
struct QuotaRow {
  explicit QuotaRow(const pb::AreaInfo& area);
  nlohmann::ordered_json Json() const;
  uint64_t FreeBytes() const { return max_bytes - std::min(max_bytes, bytes); }

  std::string directory;
  uint64_t max_bytes, max_files;  // or kNoLimit
  uint64_t bytes, files;          // 0 while `counting`
  bool counting;
  std::optional<Duration> full_in;
  std::optional<pb::OwnerQuotas> owners;
};

// Of those that have one.
std::vector<QuotaRow> QuotaRows(const AreaList& areas);

}  // namespace shoal::cli
