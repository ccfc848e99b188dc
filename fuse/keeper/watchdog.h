// A watchdog process that aborts a FUSE connection when the mount's keeper (its supervisor process) dies.
#pragma once

#include <string>

namespace shoal::fuse {

// Starts a child process, `fuse-watchdog`, that aborts the FUSE connection of `device` when the calling process ends.
// Returns false if this user can't abort connections, or fork fails.
//
// A thread of the serving process that invalidates the kernel's pages waits for reads and write-back, and no signal
// interrupts it. If that process and its supervisor are killed meanwhile, the thread keeps /dev/fuse open, so those
// requests are neither answered nor failed. Without the abort, all users of the mount would hang forever.
bool StartWatchdog(const std::string& device);

}  // namespace shoal::fuse
