// Files that a process opens again by their paths, although it may have mounted a file system over them by then.
#pragma once

#include <string>

namespace shoal {

// Holds the directory of `path` until the process ends. For those who serve a mount: asked for a file below it, they
// would wait for themselves for ever. Any thread. A directory that can't be opened is not held.
void HoldFile(const std::string& path);
// A name by which to open the file now: one in the directory that is held, else `path`. Any thread.
std::string HeldPath(const std::string& path);

// Before execve(2) and after it, in a process without threads: the new program holds the same directories.
void BequeathHeldFiles();
void InheritHeldFiles();

}  // namespace shoal
