// Mounting one file system at several places, by the kernel's newer calls (fsopen(2), fsmount(2), move_mount(2)).
//
// Who has the descriptor of /dev/fuse through which a process serves can make another mount of the same file system
// (fuse_get_tree() in Linux's fs/fuse/inode.c, since 5.15): one st_dev, one cache, but a source and flags of its own.
// Older kernels copy a mount instead, which keeps its source.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "fuse/base/mount_options.h"

namespace shoal::fuse {

// The kernel makes its root inode before it hears of ACLs, and so asks for that one's ACL in every path
// (fuse_init_inode() in Linux's fs/fuse/inode.c). With cache_root_acl, mounts therefore show the *top*: the only entry
// of the kernel's root. File handles have its number.
inline constexpr char kTopName[] = "shoal";
inline constexpr uint64_t kTopNode = (0xffffull << 48) - 1;

// Which directory of a file system the command is to mount.
enum class Place : char {
  kTop = 't',           // of a process that serves only this mount
  kBelowTop = 'b',      // options.subdir, in a new file system
  kBelowUsedTop = 'u',  // the same where others are mounted
  kBelowRoot = 'r',     // the same in a file system without a top
};

// What a mount's process gives the command that waits for it.
struct Attachment {
  Descriptor descriptor;  // /dev/fuse, or a mount that has no place; none: the process has mounted by itself
  Place place = Place::kTop;
};

// A mount that has no place yet; it goes when it is closed. The first one makes the file system, which lives as long as
// any mount of it. `settings`: an empty value makes a flag. `attributes`: as for fsmount(2).
Result<Descriptor> MountFuse(int fuse, std::vector<std::pair<std::string, std::string>> settings, unsigned attributes);
// The same with a Shoal mount's settings. kIo: the file system has ended.
Result<Descriptor> MakeMount(int fuse, const MountOptions& options);
// Whether the kernel refuses a second mount from this descriptor, which has one already.
bool NeedsCopy(int fuse, const MountOptions& options);
// A copy of any mount of that device; none: there is no mount to reach.
Descriptor CopyMountOf(const std::string& device);
// "MAJOR:MINOR", as in the table of mounts. Asks nobody.
Result<std::string> DeviceOf(const Descriptor& mount);
// Mounts it at options.mountpoint. Waits for the process that serves it.
Status Attach(Attachment attachment, const MountOptions& options);

}  // namespace shoal::fuse
