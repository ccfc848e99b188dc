// Finds what a path was in a snapshot, for restore and diff.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Where the tree is. A plain value.
struct RevertSource {
  pb::SnapshotInfo snapshot;
  InodeId directory;  // live: the tree's top, or else the nearest one above it
  client::Attr top;   // in the snapshot
  // From `directory` down to the top, with what has these names in the snapshot.
  std::vector<std::pair<std::string, client::Attr>> way;
};

// `snapshot` is a name, or the path of the original, which leads through .snapshots/NAME. With a name, the path counts
// from the snapshot's own directory. If that has no such path, it counts from a directory on the way that was renamed.
// On the loop. Errors: the engine's; kNotFound, kNotDirectory, kInvalidArgument.
Task<Result<RevertSource>> FindSource(Shared& shared, const std::string& path, const std::string& snapshot);

// Whether this directory of a snapshot had settings, and was removed. It returns even if another one has its name.
Task<Result<bool>> IsRemovedArea(Shared& shared, const client::Attr& then);

}  // namespace shoal::api_internal
