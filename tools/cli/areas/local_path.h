// Finds the Shoal mount on which a local path lies, or would lie if it existed.
#pragma once

#include <optional>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// A local path under a Shoal mount. All fields are absolute paths without symbolic links, "." or "..".
struct MountedPath {
  std::string path;
  std::string directory;  // the deepest existing directory at or above `path`
  std::string mountpoint;
  // The directory of the FUSE file system that appears at `mountpoint`: "/", except for a bind mount.
  std::string mounted;
};

// Resolves `path` locally, and returns its Shoal mount, or nullopt if it is on another kind of file system. A symbolic
// link in the last component is followed only with `follow` or a trailing slash. The path need not exist, but errors
// such as EACCES and ELOOP are returned.
Result<std::optional<MountedPath>> FindMounted(const std::string& path, bool follow);

// Returns the parent directory of `path`, which must be absolute and have no trailing slash.
std::string ParentPath(const std::string& path);
// Returns `path` relative to `directory`: "" if they are equal, nullopt if it is not below. Both must be absolute and
// have no trailing slash.
std::optional<std::string> PathBelow(const std::string& directory, const std::string& path);
// Joins the two with one slash. If either is empty, returns the other.
std::string JoinPath(const std::string& directory, const std::string& below);

}  // namespace shoal::cli
