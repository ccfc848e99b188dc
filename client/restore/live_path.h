// Paths for the calls on trash, quotas and snapshots, which take live inodes, and paths that are gone.
//
// On the loop; `shared` outlives the tasks. Errors: those of Shared::Walk, and kReadOnly for a path in a snapshot.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// A path without links, "." and "..", of which only the beginning need exist. A plain value.
struct LivePath {
  std::vector<std::string> names;
  std::vector<InodeId> directories;  // the root, then those of the first names
  bool blocked = false;              // the next name exists, and is not a directory's

  size_t depth() const { return directories.size() - 1; }
  bool IsDirectory() const { return depth() == names.size(); }
  // Relative to directories[level].
  std::string Below(size_t level) const;
};

// A link at the end is not followed.
Task<Result<LivePath>> WalkAsFarAsLive(Shared& shared, std::string path);
Task<Result<InodeId>> WalkToLiveDirectory(Shared& shared, std::string path);

}  // namespace shoal::api_internal
