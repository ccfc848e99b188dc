// Support for data directories that the file system encrypts (fscrypt). While one is locked, its files seem to be
// missing and others with scrambled names appear. A server must not mistake that for lost data.
#pragma once

#include <string>

#include "common/base/result.h"

namespace shoal {

// Fails with kAccessDenied if `path`, which need not exist, is in a locked encrypted directory. Other problems with the
// path are not reported here.
Status CheckUnlocked(const std::string& path);

// If `path` is in an encrypted directory, makes the process exit within a second of that directory being locked. It
// logs a line and exits with code 1, without any cleanup. Does nothing for fscrypt policies of version 1, whose key
// status the kernel does not report. Thread-safe.
void WatchForLocking(const std::string& path);

// Exits the process at once if a directory given to WatchForLocking is locked. Call it before trusting a listing or the
// failure of a call on a path. It preserves errno, never waits for a disk, and costs nothing while no directory is
// watched. Thread-safe.
void ExitIfLocked();

}  // namespace shoal
