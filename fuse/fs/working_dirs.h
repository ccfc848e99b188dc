// WorkingDirs: updates the kernel's paths of processes' working directories when another mount moves a directory.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/base/attr.h"
#include "client/engine.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "fuse/fs/own_walk.h"

namespace shoal::fuse {

class MountFs;

// getcwd(2) and ".." use the place where the kernel last saw a directory, without asking the mount. No FUSE
// notification can move a dentry; the kernel moves it only when a lookup finds the directory under another name. So
// after a lease recall, this class checks the ancestors of all working directories in the mount, and makes the kernel
// look up the new path of each that has moved. A check also takes new leases on the ancestors, so that the mount hears
// of the next change. Checks are rate-limited.
//
// Owner: MountFs; runs on the mount's event loop. Reports no errors: a directory whose new path can't be found keeps
// its old path until a program uses the new one.
class WorkingDirs {
 public:
  explicit WorkingDirs(MountFs& fs);

  // Schedules a check of the processes' working directories now, and two more later. Call it when the kernel has
  // discarded the cached names of a directory that another mount is about to change.
  void Recalled();
  // Schedules two checks, within the next few seconds, of whether any process's working directory has moved. Call it
  // after a lookup has found a directory while the mount had no lease on its parent: a process may enter that
  // directory, and no lease recall would report its move.
  void CheckLater();
  void Stop();
  // Waits for the background check of working directories to end. Requires that Stop was called, both here and on the
  // client::Engine.
  Task<void> Join();

  OwnWalk& walk() { return walk_; }

  // A process's working directory in this mount.
  struct Use {
    std::string link;  // "/proc/PID/cwd"
    InodeId directory;
    client::Cred user;
  };

 private:
  Task<void> Run();
  Task<void> Pause(Duration length);
  Task<void> Follow(Use use);
  // `line` lists a directory and then its ancestors, as the kernel has cached them. Checks from the last ancestor
  // downward, and returns the index of the deepest directory that is still at its cached path; 0 if nothing has moved.
  Task<size_t> FirstInPlace(std::vector<uint64_t> line);
  Task<Result<std::string>> NameIn(InodeId parent, InodeId directory);

  MountFs& fs_;
  OwnWalk walk_;  // does lookups on behalf of the process whose working directory is being checked
  bool recalled_ = false, stopping_ = false;
  int later_checks_ = 0;     // delayed checks of the working directories still to run
  bool idle_ = false;        // Run is sleeping until a delayed check is due
  SteadyTime next_check_{};  // rate limit: the next check starts no earlier
  WaitList wake_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
