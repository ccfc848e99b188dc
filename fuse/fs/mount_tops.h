// MountTops: the directories of the file system that are mounted on this machine.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/base/attr.h"
#include "common/base/ids.h"
#include "common/base/task.h"

namespace shoal::fuse {

class MountFs;

// One process serves several mounts and bind mounts, and the kernel does not say through which a request came. So this
// finds their directories in the mount table, for Engine::UseTops. Owner: MountFs; runs on its event loop.
class MountTops {
 public:
  explicit MountTops(MountFs& fs) : fs_(fs) {}
  // Leaves out the mounts that lie in a local directory which `user` may not search. But a user who can reach none has
  // come through a container's copy of some mount, and gets all.
  Task<std::vector<InodeId>> Find(client::Cred user);

 private:
  Task<InodeId> Resolve(std::string root);

  MountFs& fs_;
  // By the mount's id and root; 0 while it is being resolved, or if that has failed.
  std::map<std::string, InodeId> known_;
};

}  // namespace shoal::fuse
