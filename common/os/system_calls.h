// Wrappers for system calls that glibc 2.28 or the kernels of its time lack. Errors are in errno.
#pragma once

#include <sys/types.h>

#include <string>

namespace shoal {

std::string LinuxRelease();  // as `uname -r` prints it
// Returns whether `release`, by default the running kernel's, is at least version major.minor.
bool IsLinuxAtLeast(int major, int minor, const std::string& release = LinuxRelease());

pid_t ThreadId();

// Calls pidfd_open(2). Returns -1 before Linux 5.3.
int OpenProcess(pid_t process);

// Closes `first` and all higher descriptors. It makes only system calls, so it is safe after fork in a multithreaded
// process.
void CloseFrom(int first);

// Gives the calling thread a descriptor table of its own, and closes `first` and all higher descriptors in it.
void CloseFromInThread(int first);

}  // namespace shoal
