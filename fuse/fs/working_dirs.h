// WorkingDirs: keeps the kernel's paths of working directories true when another mount moves a directory.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "client/base/attr.h"
#include "client/engine.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"

namespace shoal::fuse {

class MountFs;

// getcwd(2) and ".." go by where the kernel saw a directory last, and ask nobody. No notification moves one; the kernel
// does that when it finds the directory under another name. So after a recall this checks the ancestors of all working
// directories in the mount, and looks up the new path of those that have moved. Checking takes leases on the ancestors
// again, by which the next change is heard of. Its rate is limited.
//
// It acts as the process that is in the directory, or as one of its stand-ins (StandInsFor).
//
// Owner: MountFs; on the loop. No errors: what can't be followed keeps its old path until a program uses the new one.
class WorkingDirs {
 public:
  explicit WorkingDirs(MountFs& fs);

  // The kernel has forgotten the names of a directory, which another mount is about to change.
  void Recalled();
  void Stop();
  Task<void> Join();  // after Stop, and the engine's

  // Whether this is the mount's own thread, walking a new path. The kernel takes that for the user who runs the mount.
  bool IsWalker(uint32_t thread) const { return thread != 0 && thread == walker_; }
  // As whom that thread asks.
  const client::Cred& user() const { return user_; }
  // Engine::Lookup for that thread, which also tries the user's stand-ins.
  Task<Result<client::Attr>> Lookup(InodeId parent, std::string name);

 private:
  struct Use {
    std::string link;  // "/proc/PID/cwd"
    InodeId directory;
    client::Cred user;
  };
  static std::vector<Use> UsesOf(const std::string& device);
  Task<void> Run();
  Task<void> Follow(Use use);
  // `line`: a directory and its ancestors as the kernel has them. From which index on all of that is true.
  Task<size_t> FirstInPlace(std::vector<uint64_t> line);
  Task<Result<std::string>> NameIn(InodeId parent, InodeId directory);
  Task<Result<client::DirPage>> List(InodeId directory, uint64_t cookie);
  Task<std::vector<client::Cred>> StandInsIn(InodeId directory);

  MountFs& fs_;
  client::Cred user_;  // of the process that is being followed
  std::atomic<uint32_t> walker_ = 0;
  bool recalled_ = false, stopping_ = false;
  SteadyTime next_check_{};  // not before then
  WaitList wake_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
