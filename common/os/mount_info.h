// The kernel's table of mounts. The mount helper stays small, so this uses only the standard library.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace shoal {

// One line of /proc/self/mountinfo. A plain value.
struct MountEntry {
  std::string device;  // "MAJOR:MINOR", its st_dev
  std::string mountpoint;
  std::string type;
  std::string source;
  std::string options;  // of this mount alone: "rw,nosuid"
  std::string id, parent_id;
  std::string root;  // the directory of the file system that it shows
  uid_t owner = 0;   // who has mounted a FUSE file system

  bool is_shoal() const { return type == "fuse.shoal"; }
};

std::vector<MountEntry> ParseMountInfo(std::string_view text);
std::vector<MountEntry> ReadMountTable(const std::string& process = "/proc/self");
// The topmost mount on exactly this directory.
std::optional<MountEntry> FindMount(std::string_view mountpoint);
// The mount in which an absolute path without symbolic links lies, or would lie. Nothing on the path is touched.
MountEntry MountUnder(const std::string& path);
// All mounts of one file system, in the order in which they were made.
std::vector<MountEntry> MountsOf(const std::string& device);

}  // namespace shoal
