// RacedNames: mends what goes wrong when another mount changes a name between the requests of one system call.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "common/base/result.h"

namespace shoal::fuse {

class MountFs;

// The kernel resolves a path, and then asks about the inode. If that is gone (ESTALE), it repeats the call, but only
// once (retry_estale in Linux's include/linux/namei.h). So a file that the second attempt finds is kept open for a
// moment, and outlives its next replacement. Of a symbolic link, the target is kept.
//
// And rename(2) succeeds without a request if both names lead to one inode (vfs_rename in fs/namei.c), as they seem to
// when another mount has done the same rename between the two lookups. So the second of those fails with ESTALE.
//
// Owner: MountFs; on the mount's loop. Errors: those of Engine::Lookup.
class RacedNames {
 public:
  explicit RacedNames(MountFs& fs) : fs_(fs) {}

  // `thread` is about to get ESTALE.
  void WasStale(uint32_t thread);
  // Engine::Lookup for a request of the kernel with the number `unique`.
  Task<Result<client::Attr>> Lookup(const client::Cred& cred, InodeId parent, const std::string& name, uint32_t thread,
                                    uint64_t unique);
  // Of a symbolic link that a second attempt has found a moment ago; or null.
  const std::string* TargetOf(InodeId link) const;
  // The files are released with all others.
  void Stop() { timer_.reset(); }

 private:
  // Threads share places, and then lose only this protection.
  struct Walker {
    uint32_t thread = 0;
    SteadyTime repeats_until{};
    int keeps_left = 0;
    InodeId parent, found;  // of its last lookup
    std::string name;
  };
  Walker& WalkerOf(uint32_t thread);
  struct Kept {
    SteadyTime until;
    uint64_t handle = 0;  // the number of a file's FileHandle
    InodeId link{};
    std::string target{};
  };
  // False: the inode is gone.
  Task<bool> Keep(const client::Cred& cred, client::Attr attr, uint64_t unique);
  void ReleaseOld();

  MountFs& fs_;
  std::array<Walker, 251> walkers_;
  std::deque<Kept> kept_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::fuse
