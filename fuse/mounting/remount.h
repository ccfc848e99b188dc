// `mount -o remount,...`: the kernel's own options of a mount that is there.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace shoal::fuse {

// Whether `words`, as they stand after -o, ask for a remount.
bool AsksForRemount(std::string_view words);

// The flags for mount(2) of a mount that has `flags` now, after `words`: ro, nosuid, nodev, noexec, noatime,
// nodiratime, relatime, nosymfollow, sync and their opposites; the last one counts. All else keeps its value until the
// next mount: mount(8) hands over what fstab says, whether it was meant to change or not.
unsigned long RemountFlags(unsigned long flags, std::string_view words);

// Applies that to the mount at `dir`. kBusy: files are open for writing, and it was to become read-only.
Status Remount(const std::string& dir, std::string_view words);

}  // namespace shoal::fuse
