// Finds what a path was in each snapshot, also if it or a directory above it has been removed or made again since.
#pragma once

#include <string>
#include <vector>

#include "client/include/shoal/file_system.h"

namespace shoal::cli {

// What a path was in one snapshot.
struct PathVersion {
  SnapshotInfo snapshot;
  std::string path;  // where it can be read, through .snapshots/NAME
  FileInfo info;
};

// Returns the versions of the cluster path `path` that the caller may see, the oldest first. It need not exist. Fails
// with the errors of FileSystem, except those that say that a version is missing or closed.
FsResult<std::vector<PathVersion>> VersionsOf(FileSystem& fs, const std::string& path);

}  // namespace shoal::cli
