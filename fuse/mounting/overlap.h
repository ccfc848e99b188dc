// Keeps two processes from showing the same files in one mount namespace. FUSE can't choose st_dev, so `cp` and `mv`
// would take such a file for two, and destroy it by copying it onto itself.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "common/os/descriptor.h"
#include "fuse/base/mount_options.h"

namespace shoal::fuse {

// What a mount's paths are relative to: a cluster, and the directory to which the mount's key is confined.
struct KeyTree {
  std::string cluster;
  InodeId root = kRootInode;
  std::set<InodeId> outer{};  // the directories above `root` to which other keys are confined
};

// Waits until no other process is about to mount this cluster, so that two mounts can't both pass CheckOverlap. Keep
// the result until the mount is attached and has its tags. Anybody can block this lock, so the wait ends after ten
// seconds.
Task<Descriptor> LockMounting(EventLoop& loop, const MountOptions& options, const KeyTree& tree);

// Returns the tags under which a mount's process must be found for CheckOverlap (ControlSocket::Listen). There are none
// with nosharecache, by which the user accepts the risk.
std::vector<std::string> OverlapTags(const MountOptions& options, const KeyTree& tree);
// Fails with kBusy if a user can reach files of the new mount through a mount of another device than `device`, and
// either is writable. `why` is the result of WhyNotShared. It touches no mount.
//
// A confined key does not know where its directory lies. So that directory is taken to overlap every mount of an
// unconfined key, and of a key whose directory lies above or below it.
Status CheckOverlap(const MountOptions& options, const KeyTree& tree, const std::string& device,
                    const std::string& why);

}  // namespace shoal::fuse
