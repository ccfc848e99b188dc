// Files that a process opens again by their paths, although it may have mounted a file system over them by then.
#pragma once

#include <string>

namespace shoal {

// Keeps the directory of `path` open until the process ends, so that HeldPath can reach the file even if a mount covers
// it later. A process that serves that mount would deadlock on the original path. Does nothing if the directory can't
// be opened. Thread-safe.
void HoldFile(const std::string& path);
// Returns a path by which to open the file: one through /proc/self/fd if HoldFile has opened its directory, else
// `path`. Thread-safe.
std::string HeldPath(const std::string& path);

// These pass the directories opened by HoldFile across execve(2): call the first before it, and the second in the new
// program. The process must have no other threads.
void BequeathHeldFiles();
void InheritHeldFiles();

}  // namespace shoal
