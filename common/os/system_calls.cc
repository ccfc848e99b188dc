#include "common/os/system_calls.h"

#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace shoal {
namespace {

constexpr long kPidfdOpen = 434, kCloseRange = 436;  // system call numbers, the same on amd64 and arm64
constexpr unsigned kCloseRangeUnshare = 2;
// Caps the loop that closes descriptors, as containers may allow a billion.
constexpr rlim_t kMostDescriptors = 1 << 20;

// The fallback for kernels before 5.9, which lack close_range(2).
void CloseOneByOne(int first) {
  rlimit limit{kMostDescriptors, kMostDescriptors};
  getrlimit(RLIMIT_NOFILE, &limit);
  for (rlim_t fd = first; fd < std::min(limit.rlim_cur, kMostDescriptors); ++fd) syscall(SYS_close, fd);
}

}  // namespace

std::string LinuxRelease() {
  utsname kernel{};
  uname(&kernel);
  return kernel.release;
}

bool IsLinuxAtLeast(int major, int minor, const std::string& release) {
  char* dot = nullptr;
  const long first = std::strtol(release.c_str(), &dot, 10);
  const long second = *dot == '.' ? std::strtol(dot + 1, nullptr, 10) : 0;
  return std::pair(first, second) >= std::pair<long, long>(major, minor);
}

pid_t ThreadId() { return static_cast<pid_t>(syscall(SYS_gettid)); }

int OpenProcess(pid_t process) { return static_cast<int>(syscall(kPidfdOpen, process, 0)); }

void CloseFrom(int first) {
  if (syscall(kCloseRange, first, ~0U, 0) != 0) CloseOneByOne(first);
}

void CloseFromInThread(int first) {
  if (syscall(kCloseRange, first, ~0U, kCloseRangeUnshare) != 0 && unshare(CLONE_FILES) == 0) CloseOneByOne(first);
}

}  // namespace shoal
