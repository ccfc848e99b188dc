// `mount -o remount,...`: changes the kernel's flags of an existing mount.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace shoal::fuse {

// Returns whether `words`, the argument of -o, contains "remount".
bool AsksForRemount(std::string_view words);

// Returns the mount(2) `flags` after applying the options in `words`: relatime, and ro, nosuid, nodev, noexec, noatime,
// nodiratime, nosymfollow and sync with their opposites; the last one wins. Other options are ignored rather than
// refused, because mount(8) passes on all that fstab says, whether or not it was meant to change.
unsigned long RemountFlags(unsigned long flags, std::string_view words);

// Applies the kernel's flags in `words` to the mount at `dir`. Fails with kBusy if it is to become read-only while
// files are open for writing.
Status Remount(const std::string& dir, std::string_view words);

}  // namespace shoal::fuse
