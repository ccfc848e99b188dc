// The state of the mount's own threads. Unlike another process's, it can be read on the event loop: the mount never
// calls execve(2), and can't be gone while it reads.
#pragma once

#include <cstdint>

namespace shoal::fuse {

// Returns whether a thread of this process is in an uninterruptible sleep, as when it waits for a page or a lock of the
// kernel. A thread that waits for a FUSE reply or for a mutex is not. Returns true if the thread is gone, so that
// nobody waits in vain for it to block.
bool IsBlocked(uint32_t thread);

}  // namespace shoal::fuse
