// Converts a command-line path to the form that the client library needs: a path from the cluster's root. It need not
// exist.
#pragma once

#include <string>

#include "client/include/shoal/error.h"
#include "tools/cli/cluster.h"

namespace shoal {
class FileSystem;
}

namespace shoal::cli {

// How a command uses a path argument.
struct PathUse {
  bool follow = true;  // follow a symbolic link in the last component
  // The command destroys data, so don't guess that /a/b, if it is not a local path, means shoal:/a/b.
  bool destroys = false;
};

// A path argument, resolved to a path in a cluster.
struct Location {
  std::string path;   // absolute path in the cluster's file system
  std::string typed;  // the path as the user gave it, in a form usable in suggested commands
  bool names_cluster = false;
  // True if the command uses the key of a mount of a subdirectory, and so can't see anything above that directory.
  bool hides_above = false;
  std::string prefix = "shoal:";
  // Set only for a path under a mount. `mountpoint` is the local mount point, and `mounted` the cluster directory shown
  // there. `witness` is an existing directory at or above `path`, whose inode number Confirm checks to detect renames.
  std::string mountpoint, mounted, witness;
  uint64_t witness_inode = 0;

  // Returns the cluster path `other` in the style in which this path was typed: under the mount if possible, else with
  // "shoal:".
  std::string Typed(const std::string& other) const;
  Location At(const std::string& other) const;
  // Returns the path for use in messages: `typed`, or the full local path if `typed` ends in ".", which is hard to read
  // in a sentence.
  std::string Shown() const;
};

// "/a//b/./c/" -> "/a/b/c". ".." stays: only the file system knows where it leads.
std::string TidyPath(const std::string& path);

// Resolves a path argument: shoal:/a/b, shoal://HOST/a/b, a local path under a mount, or /a/b (as shoal:/a/b) if this
// machine has no /a and `use.destroys` is false. Updates `settings` to reach the cluster that the path names, if it
// names one.
std::expected<Location, Failure> Locate(const std::string& text, PathUse use, const Options& options,
                                        ClientSettings& settings);
// Checks that a path found through a mount leads to the same directory in the cluster. Call before using
// `location.path`: the mounted directory may have been renamed, and another may have its name now.
std::expected<void, Failure> Confirm(FileSystem& fs, const Location& location);

// Returns the deepest existing directory at or above the cluster path `path`.
FsResult<std::string> NearestDirectory(FileSystem& fs, std::string path);
// Changes `location` from DIR/.snapshots/NAME/REST to DIR/REST, and returns NAME. Leaves any other location unchanged,
// and returns "".
FsResult<std::string> LeaveSnapshot(FileSystem& fs, Location& location);

}  // namespace shoal::cli
