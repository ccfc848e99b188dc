// Data directories that the file system encrypts (fscrypt). While one is locked, its files seem to be missing and
// others with strange names to be there. Nothing may be concluded from that.
#pragma once

#include <string>

#include "common/base/result.h"

namespace shoal {

// kAccessDenied if `path` is, or would be, in an encrypted directory that is locked. All other trouble is left to
// whoever uses the path.
Status CheckUnlocked(const std::string& path);

// If `path` is in an encrypted directory, the process from now on ends within a second of its being locked: with a
// line in the log and exit code 1, and otherwise as if it were killed. Any thread. Not for policies of version 1, of
// whose keys the kernel tells nothing.
void WatchForLocking(const std::string& path);

// Ends the process at once if a watched directory is locked. To be called before a failed call on a path, or a
// listing, is believed. Any thread. It keeps errno, never waits for a disk, and is free while nothing is watched.
void ExitIfLocked();

}  // namespace shoal
