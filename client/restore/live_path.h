// Path resolution for the calls on trash, quotas and snapshots. These need inodes outside snapshots ("live"), and some
// accept paths that no longer exist.
//
// Call these on the loop; `shared` must outlive the tasks. Errors: those of Shared::Walk, and kReadOnly for a path in a
// snapshot.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// A path with links, "." and ".." resolved, of which only a prefix need exist.
struct LivePath {
  std::vector<std::string> names;
  std::vector<InodeId> directories;  // the root, then the inode of each leading name that is a directory
  bool blocked = false;              // the first name that is not in `directories` exists, but is not a directory

  size_t depth() const { return directories.size() - 1; }
  bool IsDirectory() const { return depth() == names.size(); }
  // Returns the path relative to directories[level].
  std::string Below(size_t level) const;
};

// Resolves as much of `path` as exists. A final symbolic link is followed only if the path ends with a slash.
Task<Result<LivePath>> WalkAsFarAsLive(Shared& shared, std::string path);
// Returns the inode of the directory at `path`, which must exist. Follows a final symbolic link.
Task<Result<InodeId>> WalkToLiveDirectory(Shared& shared, std::string path);

}  // namespace shoal::api_internal
