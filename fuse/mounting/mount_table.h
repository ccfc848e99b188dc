// Who uses a mount, and how it is taken away. Nothing here touches the mounted file system, which may not answer.
#pragma once

#include <sys/stat.h>

#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "common/os/mount_info.h"

namespace shoal::fuse {

// As FindMount, by any path to it. kNotFound: no Shoal mount is there.
Result<MountEntry> FindShoalMount(const std::string& path);

// The device number of a file, as MountEntry has it.
std::string DeviceOf(const struct statx& file);

// Splits "MAJOR:MINOR". Only a file system that is mounted on a block device has a major number other than 0.
dev_t ParseDevice(const std::string& device);
// The directory in /sys of a FUSE file system's backing device info, which has its settings for read-ahead.
std::string BdiPath(const std::string& device);

// Whether any mount namespace still has a mount of a file system. One that was made as a copy of this one (by
// `ip netns exec`, for instance) may keep the mount when it is taken away here. It is not deceived by a later file
// system that gets the same device number.
class FileSystemWatch {
 public:
  explicit FileSystemWatch(const std::string& device);
  bool IsMounted() const;

 private:
  std::string path_;
  Descriptor entry_;
};

// Whether the mount's server has died (ENOTCONN).
bool IsDeadMount(const std::string& path);
// The path without symlinks, relative parts and doubled slashes; its last component need not answer.
Result<std::string> AbsolutePath(const std::string& path);

// Takes the mount away, as root by umount2(2), else by fusermount3. `lazy`: detaches a busy one. kBusy when it is.
Status TakeMountAway(const std::string& mountpoint, bool lazy);
// Opens a file of a FUSE connection in /sys/fs/fuse/connections. None: that is not mounted, and this user can't mount
// it.
Descriptor OpenConnectionFile(const std::string& device, const std::string& which, int access);
// The one that ends the connection when something is written to it; it never comes to mean another connection.
Descriptor OpenAbortFile(const std::string& device);
// Ends the connection between the kernel and the mount's process: whoever waits for an answer gets an error. As root it
// may take the mount away, too. `descriptor`: /dev/fuse as the process itself has it open, which tells when the
// device's number is another mount's by now.
void AbortConnection(const std::string& device, const std::string& mountpoint, int descriptor = -1);
// The same if keeper and worker were killed while the kernel dropped pages. That waits for requests which nobody
// answers any more, and keeps the connection; whoever looks at such a mount would wait for ever.
void AbortIfKilled(const MountEntry& mount);
// A process that keeps a mount busy. A plain value.
struct MountUser {
  int pid = 0;
  std::string name;
  bool only_directory = false;  // by nothing but its working directory
};
// The processes with open files, a working directory or their program in the mount, as far as they can be seen; not
// this one.
std::vector<MountUser> UsersOfMount(const MountEntry& mount);
// "vim (90), bash (812)", and what to do where one of them is a shell that this process was started from.
std::string Describe(const std::vector<MountUser>& users);

}  // namespace shoal::fuse
