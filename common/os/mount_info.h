// Reads the kernel's mount table. Uses only the standard library, to keep the mount helper program small.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace shoal {

// One line of /proc/self/mountinfo.
struct MountEntry {
  std::string device;  // "MAJOR:MINOR", the st_dev of the mount's files
  std::string mountpoint;
  std::string type;
  std::string source;
  std::string options;  // per-mount options, not the superblock's: "rw,nosuid"
  std::string id, parent_id;
  std::string root;          // the directory within the file system that appears at the mount point
  uid_t owner = 0;           // for a FUSE file system, the user who mounted it
  bool allow_other = false;  // for a FUSE file system, whether other users may enter it

  bool is_shoal() const { return type == "fuse.shoal" || type == "fuseblk.shoal"; }
};

// Returns the source that a mount of type fuseblk.shoal shows for `source`. The kernel looks it up as the path of a
// block device, so it can have no slash at its end, and must be relative.
std::string BlockSource(std::string_view source);

std::vector<MountEntry> ParseMountInfo(std::string_view text);
std::vector<MountEntry> ReadMountTable(const std::string& process = "/proc/self");
// Returns the topmost mount whose mount point is exactly `mountpoint`, if there is one.
std::optional<MountEntry> FindMount(std::string_view mountpoint);
// Returns the mount that contains `path`, which must be absolute and free of symbolic links but need not exist. Reads
// only the mount table, and never accesses the path.
MountEntry MountUnder(const std::string& path);
// Returns all mounts of the file system with this device ("MAJOR:MINOR"), oldest first.
std::vector<MountEntry> MountsOf(const std::string& device);

}  // namespace shoal
