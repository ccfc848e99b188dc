// Keeps `cp` from emptying the file that it is about to read through another mount.
#pragma once

#include <cstdint>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/base/task.h"

namespace shoal::fuse {

class MountFs;

// Fails with kBusy if `process` has `file` open through a mount of another process. Call it before the file is
// truncated to 0, on the mount's event loop. Mounts with the option nosharecache don't count.
//
// CheckOverlap refuses a mount that would show another's files. But it lets those of other mount namespaces
// pass, and a link or a move can join two trees later. `cp` then takes one file for two: it opens the source, and
// truncates the target.
Task<Status> CheckNoSelfCopy(MountFs& fs, InodeId file, uint32_t process);

}  // namespace shoal::fuse
