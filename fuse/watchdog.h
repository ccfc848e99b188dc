// The watchdog of a mount's process.
#pragma once

#include <string>

namespace shoal::fuse {

// A thread that has the kernel drop pages waits for reads and write-back, and no signal ends that. If the process is
// killed meanwhile, the thread keeps /dev/fuse open, so those requests are neither answered nor failed: the process and
// all users of the mount would hang for ever. This starts a child process, `fuse-watchdog`, that aborts the connection
// of `device` when the calling thread ends. False: there is none, as this user can't abort connections.
bool StartWatchdog(const std::string& device);

}  // namespace shoal::fuse
