// The life of a mount: RunMount and Unmount, the bodies of `shoal mount` and `shoal umount`.
#pragma once

#include <string>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/base/mount_options.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {

// Mounts the file system. Must be called before the process has started any thread.
//
// Daemon (the default): returns in the calling process once the mount is usable, or with the error that stopped it;
// the mount lives on in a process and a session of its own, which never returns from here. Ctrl-C before that gives up.
// Foreground: returns when the file system is unmounted (by anyone) or after SIGTERM or SIGINT, which flush and
// unmount.
//
// Waits for an absent metaserver up to options.timeout (kTimeout then). A dead mount that stands at the mount point
// ("Transport endpoint is not connected") is removed first. Nothing is left behind in any case: no mount, no process,
// no pid file.
Status RunMount(const MountOptions& options);

// Has this program serve a mount from now on, and all that share its process. After an error, the old program does,
// unless the message says that the mount is dead. kNotSupported, kNotFound: it can't be upgraded from here.
Status UpgradeMount(const MountEntry& mount);
// One mount of each file system that this user may upgrade.
std::vector<MountEntry> UpgradableMounts();

// The body of `shoal __worker DIR`. Returns only if no keeper is at standard input.
void RunWorker();

// How to unmount. A plain value.
struct UnmountOptions {
  bool force = false;       // detach although it is busy; its process serves the users' open files to their end
  Duration timeout = 5min;  // how long to wait for the mount's process to write out and end
};

// Unmounts a Shoal mount and waits for the end of its process, which writes out what it has gathered. Where that serves
// other mounts as well, also of other mount namespaces, it waits for the writing only. kNotFound: no Shoal mount there;
// kBusy: the message names the processes that use it; kIo: it is unmounted, and some data could not be written, or the
// mount has ended without confirming its flush. The working directory of this process is "/" afterwards.
Status Unmount(const std::string& path, const UnmountOptions& options = {});

}  // namespace shoal::fuse
