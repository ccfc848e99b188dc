// The watchdog of a mount's keeper.
#pragma once

#include <string>

namespace shoal::fuse {

// A worker's thread that has the kernel drop pages waits for reads and write-back, and no signal ends that. If the
// keeper is killed meanwhile, and the worker with it, the thread keeps /dev/fuse open, so those requests are neither
// answered nor failed: all users of the mount would hang for ever. This starts a child process, `fuse-watchdog`, that
// aborts the connection of `device` when the calling thread ends. False: this user can't abort connections.
bool StartWatchdog(const std::string& device);

}  // namespace shoal::fuse
