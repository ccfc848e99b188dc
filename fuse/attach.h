// Mounting one file system at several places, by the kernel's newer calls (fsopen(2), fsmount(2), move_mount(2)).
//
// Who has the descriptor of /dev/fuse through which a process serves can make another mount of the same file system
// (fuse_get_tree() in Linux's fs/fuse/inode.c, since 5.15): one st_dev, one cache, but a source and flags of its own.
#pragma once

#include <string>

#include "common/base/result.h"
#include "fuse/descriptor.h"
#include "fuse/mount_options.h"

namespace shoal::fuse {

// A mount of the whole file system behind `fuse` that has no place yet; it goes when it is closed. The first one makes
// the file system, which lives as long as any mount of it. kIo: it has ended.
Result<Descriptor> MakeMount(int fuse, const MountOptions& options);
// "MAJOR:MINOR", as in the table of mounts. Asks nobody.
Result<std::string> DeviceOf(const Descriptor& mount);
// Mounts what options.subdir names there at options.mountpoint. Waits for the process that serves it.
Status Attach(Descriptor fuse, const MountOptions& options);

}  // namespace shoal::fuse
