#include "common/os/threads.h"

#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

namespace shoal {

// Signal 0 is not sent. The kernel looks the thread up in the process before it checks the right to signal it.
bool IsMainThread(uint32_t thread) { return syscall(SYS_tgkill, thread, thread, 0) == 0 || errno == EPERM; }

}  // namespace shoal
