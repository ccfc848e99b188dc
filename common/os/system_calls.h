// What glibc 2.28 lacks, or the kernels of its time. Errors are in errno.
#pragma once

#include <sys/types.h>

#include <string>

namespace shoal {

std::string LinuxRelease();  // as `uname -r` prints it
// Whether that release, by default the running kernel's, has at least this version.
bool IsLinuxAtLeast(int major, int minor, const std::string& release = LinuxRelease());

pid_t ThreadId();

// pidfd_open(2). -1 before Linux 5.3.
int OpenProcess(pid_t process);

// Closes this descriptor and all higher ones. Only system calls, so it may follow a fork beside other threads.
void CloseFrom(int first);

// The same for the calling thread alone, which has its own descriptors from then on.
void CloseFromInThread(int first);

}  // namespace shoal
