// A path on the command line as the library needs it: by name, from the root of its cluster. It need not exist.
#pragma once

#include <string>

#include "client/include/shoal/error.h"
#include "tools/cli/cluster.h"

namespace shoal {
class FileSystem;
}

namespace shoal::cli {

// What a command does with a path. A plain value.
struct PathUse {
  bool follow = true;     // a symbolic link at its end
  bool destroys = false;  // then a path of the cluster must say "shoal:"
};

// A plain value.
struct Location {
  std::string path;   // from the root of the file system, with a "/" in front
  std::string typed;  // as a later command can name it
  bool names_cluster = false;
  bool hides_above = false;  // a lent key has the mounted directory as "/"
  std::string prefix = "shoal:";
  // Under a mount: its local directory and what that shows; and a directory on the way to `path`, with its inode.
  std::string mountpoint, mounted, witness;
  uint64_t witness_inode = 0;

  // Another path of the same cluster, in the form in which this one was typed.
  std::string Typed(const std::string& other) const;
  Location At(const std::string& other) const;
  // For sentences, in which "." would be hard to read.
  std::string Shown() const;
};

// "/a//b/./c/" -> "/a/b/c". ".." stays: only the file system knows where it leads.
std::string TidyPath(const std::string& path);

// Understands shoal:/a/b, shoal://HOST/a/b, a local path under a mount, and /a/b if this machine has no /a. Fills
// `settings` with what the path says of its cluster.
std::expected<Location, Failure> Locate(const std::string& text, PathUse use, const Options& options,
                                        ClientSettings& settings);
// Call before `path` is used: the directory of a mount may have been renamed, and another may have its name now.
std::expected<void, Failure> Confirm(FileSystem& fs, const Location& location);

// The deepest directory that exists at or above a path of the cluster.
FsResult<std::string> NearestDirectory(FileSystem& fs, std::string path);
// Turns DIR/.snapshots/NAME/REST into DIR/REST, and gives NAME. Any other location stays, and gives "".
FsResult<std::string> LeaveSnapshot(FileSystem& fs, Location& location);

}  // namespace shoal::cli
