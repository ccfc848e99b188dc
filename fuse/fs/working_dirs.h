// WorkingDirs: keeps the kernel's paths of working directories true when another mount moves a directory.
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

// getcwd(2) and ".." go by where the kernel saw a directory last, and ask nobody. No notification moves one; the kernel
// does that when it finds the directory under another name. So after a recall this checks the ancestors of all working
// directories in the mount, and looks up the new path of those that have moved. Checking takes leases on the ancestors
// again, by which the next change is heard of. Its rate is limited.
//
// Owner: MountFs; on the loop. No errors: what can't be followed keeps its old path until a program uses the new one.
class WorkingDirs {
 public:
  explicit WorkingDirs(MountFs& fs);

  // The kernel has forgotten the names of a directory, which another mount is about to change.
  void Recalled();
  // A process may be about to enter a directory, of whose move the mount would not hear. Checks twice within seconds.
  void CheckLater();
  void Stop();
  Task<void> Join();  // after Stop, and the engine's

  OwnWalk& walk() { return walk_; }

 private:
  struct Use {
    std::string link;  // "/proc/PID/cwd"
    InodeId directory;
    client::Cred user;
  };
  static std::vector<Use> UsesOf(const std::string& device);
  Task<void> Run();
  Task<void> Pause(Duration length);
  Task<void> Follow(Use use);
  // `line`: a directory and its ancestors as the kernel has them. From which index on all of that is true.
  Task<size_t> FirstInPlace(std::vector<uint64_t> line);
  Task<Result<std::string>> NameIn(InodeId parent, InodeId directory);

  MountFs& fs_;
  OwnWalk walk_;  // for the process that is being followed
  bool recalled_ = false, stopping_ = false;
  int later_checks_ = 0;     // that are to come
  bool idle_ = false;        // it waits for one of those
  SteadyTime next_check_{};  // not before then
  WaitList wake_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
