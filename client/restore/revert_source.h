// Finds what a path was in a snapshot, for restore and diff.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Locates a tree both in a snapshot and in the live file system.
struct RevertSource {
  pb::SnapshotInfo snapshot;
  InodeId directory;  // the tree's top if that is a live directory, or else its nearest live ancestor
  client::Attr top;   // the tree's top in the snapshot
  // The path components from `directory` down to the tree's top, each with its attributes in the snapshot.
  std::vector<std::pair<std::string, client::Attr>> way;
};

// Finds what `path` was in a snapshot. `snapshot` is either a snapshot's name, or a path through .snapshots/NAME to the
// original. With a name, `path` is resolved from the directory of which the snapshot was taken. If that fails, it is
// resolved from each deeper live directory on the path, which may have been renamed since.
// Runs on the event loop. Fails with kNotFound if there is no such snapshot, or it lacks the path.
Task<Result<RevertSource>> FindSource(Shared& shared, const std::string& path, const std::string& snapshot);

// Returns whether the snapshot's directory `then` had settings, such as a quota or a trash, and has since been removed.
// A restore brings such a directory back even if another directory now has its name.
Task<Result<bool>> IsRemovedArea(Shared& shared, const client::Attr& then);

}  // namespace shoal::api_internal
