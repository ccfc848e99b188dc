// Lists the directories that have a trash, a quota or snapshots ("areas"), in more detail than the client library
// offers.
#pragma once

#include <nlohmann/json.hpp>
#include <vector>

#include "common/proto/areas.pb.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

using AreaList = std::vector<pb::AreaInfo>;

// Returns the areas (directories with a trash, quota, snapshots or change feed) that contain `inode`, nearest first.
// `inode` must not be in a snapshot. If it is 0, returns all areas sorted by path. That requires the cluster key, or a
// key confined to a directory, which gets only the areas in that directory. With `exact`, waits until the usage
// includes writes that clients have buffered.
Result<AreaList> ListAreas(Cluster& cluster, InodeId inode, bool exact);

// The limits and usage of one directory's quota, for display.
struct QuotaRow {
  explicit QuotaRow(const pb::AreaInfo& area);
  nlohmann::ordered_json Json() const;
  uint64_t FreeBytes() const { return max_bytes - std::min(max_bytes, bytes); }

  std::string directory;
  uint64_t max_bytes, max_files;  // kNoLimit if unlimited
  uint64_t bytes, files;          // current usage; 0 while the metaserver is still counting it
  bool counting;
  std::optional<Duration> full_in;
  std::optional<pb::OwnerQuotas> owners;
};

// Returns a row for each of `areas` that has a quota and a known path.
std::vector<QuotaRow> QuotaRows(const AreaList& areas);

}  // namespace shoal::cli
