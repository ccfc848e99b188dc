#include "fuse/keeper/watchdog.h"

#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>

#include "common/os/system_calls.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {

// Waits for `parent` to die, then aborts the FUSE connection through `abort_file`. It closes all other descriptors
// first, as other processes detect the parent's end by their closing.
[[noreturn]] void AbortAfter(pid_t parent, int abort_file) {
  prctl(PR_SET_NAME, "fuse-watchdog");
  sigset_t signals;
  sigfillset(&signals);
  sigprocmask(SIG_SETMASK, &signals, nullptr);
  dup2(abort_file, STDIN_FILENO);
  CloseFrom(STDIN_FILENO + 1);
  prctl(PR_SET_PDEATHSIG, SIGUSR2);
  sigemptyset(&signals);
  sigaddset(&signals, SIGUSR2);
  while (getppid() == parent) sigwaitinfo(&signals, nullptr);
  _exit(write(STDIN_FILENO, "1", 1) == 1 ? 0 : 1);
}

}  // namespace

bool StartWatchdog(const std::string& device) {
  const Descriptor abort_file = OpenAbortFile(device);
  if (!abort_file) return false;
  const pid_t parent = getpid();
  const pid_t child = fork();
  if (child == 0) AbortAfter(parent, abort_file.get());
  return child > 0;
}

}  // namespace shoal::fuse
