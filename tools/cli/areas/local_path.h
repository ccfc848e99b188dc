// On which mount a local path lies, or would lie if it existed.
#pragma once

#include <optional>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// A path under one of Shoal's mounts. All are absolute, without symbolic links, "." and "..". A plain value.
struct MountedPath {
  std::string path;
  std::string directory;  // the deepest one that exists: `path`, or above it
  std::string mountpoint;
  std::string mounted;  // what that shows, from the root of the mount's process: not "/" after a bind mount
};

// Symbolic links are followed as this machine does; the last one only with `follow` or before a slash. Nothing: it is
// on another kind of file system. Errors: those of lstat(2).
Result<std::optional<MountedPath>> FindMounted(const std::string& path, bool follow);

// Of absolute paths without a slash at the end:
std::string ParentPath(const std::string& path);
// What follows `directory`, without a slash in front. Nothing: `path` is neither that nor below it.
std::optional<std::string> PathBelow(const std::string& directory, const std::string& path);
// With one slash between them; either may be empty.
std::string JoinPath(const std::string& directory, const std::string& below);

}  // namespace shoal::cli
