// SelfCopies: keeps `cp` from emptying the file that it is about to read through another mount.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

class MountFs;

// CheckOverlap refuses a mount that would show another's files. But it lets another user's mount pass, and a link or a
// move can join two trees later. `cp` then takes one file for two: it opens the source, and truncates the target. So
// while this machine has such a mount, an open with O_TRUNC looks at the caller's descriptors.
//
// Owner: MountFs; runs on its event loop.
class SelfCopies {
 public:
  explicit SelfCopies(MountFs& fs);

  // Returns whether another process has mounted this cluster here, and neither mount has the option nosharecache.
  bool ArePossible();
  // Fails with kBusy if `process` has `file` open through such a mount.
  Task<Status> BeforeTruncating(InodeId file, uint32_t process);

 private:
  MountFs& fs_;
  const Descriptor table_;                       // /proc/self/mountinfo, whose poll(2) reports each change once
  std::optional<std::set<std::string>> others_;  // the devices of Shoal's other mounts, as of the last change
};

}  // namespace shoal::fuse
