// Mounting one file system at several places, by the kernel's newer calls (fsopen(2), fsmount(2), move_mount(2)).
//
// Any process that has a file system's /dev/fuse descriptor can make another mount of it (fuse_get_tree() in Linux's
// fs/fuse/inode.c, since 5.15). The mounts share one st_dev and one cache, but each has its own source and flags. On
// older kernels an existing mount is copied instead, and the copy keeps its source. A file system of type fuseblk is
// found by its block device, on any kernel.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "fuse/base/mount_options.h"

namespace shoal::fuse {

// The kernel creates its root inode before it learns that ACLs are supported, and so fetches the root's ACL again in
// every path walk (fuse_init_inode() in Linux's fs/fuse/inode.c). To avoid that, the option cache_root_acl makes
// Shoal's root the only subdirectory ("top") of the FUSE root, and mounts that subdirectory. kTopName is its name, and
// kTopNode its node id, which also appears in file handles.
inline constexpr char kTopName[] = "shoal";
inline constexpr uint64_t kTopNode = (0xffffull << 48) - 1;

// Which directory of a FUSE file system the mount command is to mount. The "top" directory is the only entry of the
// FUSE root directory, and is mounted in place of that root.
enum class Place : char {
  kTop = 't',           // the "top" subdirectory itself, if the process serves only this mount
  kBelowTop = 'b',      // options.subdir within the "top" subdirectory, in a new file system
  kBelowUsedTop = 'u',  // options.subdir within the "top" subdirectory, in a file system that has other mounts
  kBelowRoot = 'r',     // options.subdir within the FUSE root, in a file system without a "top" subdirectory
};

// What the process that serves a mount sends to the waiting mount command, for it to attach at the mount point.
struct Attachment {
  Descriptor descriptor;  // /dev/fuse, or a detached mount; empty if the serving process has mounted by itself
  Place place = Place::kTop;
  std::string device;  // of the file system
};

// Returns a detached mount of the FUSE connection `fuse`, which disappears if it is closed unattached. The first mount
// creates the file system, which lives as long as any mount of it. In `settings`, an empty value sets a flag.
// `attributes` are as for fsmount(2).
Result<Descriptor> MountFuse(int fuse, std::vector<std::pair<std::string, std::string>> settings, unsigned attributes);
// Returns a detached mount of `fuse` with Shoal's settings from `options`. If `device` is a block device, the mount is
// on that. Fails with kIo if the file system has ended.
//
// Closing the last mount on a block device waits for the FUSE server, so the server's event loop must not do that.
Result<Descriptor> MakeMount(int fuse, const std::string& device, const MountOptions& options);
// Returns whether the kernel refuses a second mount from `fuse`, so that an existing mount must be copied. Requires
// that `fuse` is mounted already.
bool NeedsCopy(int fuse, const std::string& device, const MountOptions& options);
// Returns a detached copy of some mount of `device`, or an empty Descriptor if none can be reached.
Descriptor CopyMountOf(const std::string& device);
// Returns the mount's device as "MAJOR:MINOR", as in the mount table. It sends no request to the file system.
Result<std::string> DeviceOf(const Descriptor& mount);
// Attaches a detached mount at `mountpoint`.
Status MoveMount(const Descriptor& mount, const std::string& mountpoint);
// Mounts `attachment` at options.mountpoint. May block until the process that serves the file system answers.
Status Attach(Attachment attachment, const MountOptions& options);

}  // namespace shoal::fuse
