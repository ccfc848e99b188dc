// RacedNames: handles the race in which another mount replaces a file between two FUSE requests of one system call.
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
#include "common/rpc/rpc.h"

namespace shoal::fuse {

class MountFs;

// The kernel resolves a path, and then sends a request for the inode. If the inode is gone (ESTALE), the kernel retries
// the system call, but only once (retry_estale in Linux's include/linux/namei.h). So this class briefly keeps open the
// file that the retry finds, which then survives being replaced again. For a symbolic link, it saves the target.
//
// Owned by MountFs, and used on the mount's event loop. Returns the errors of Engine::Lookup.
class RacedNames {
 public:
  explicit RacedNames(MountFs& fs) : fs_(fs) {}

  // Records that `thread` is about to get ESTALE, so that its next lookups are treated as the kernel's retry of the
  // system call.
  void WasStale(uint32_t thread);
  // Records that `thread` has sent OPEN, after which its system call looks up no more names.
  void EndRetry(uint32_t thread);
  // Returns whether the kernel may still be retrying some system call after ESTALE. The mount's next worker process
  // would lack the files and link targets that are kept for that retry.
  bool HasRetries() const;
  // Calls Engine::Lookup for the FUSE request with the id `unique`. If `thread` is retrying after ESTALE, briefly keeps
  // the found file open.
  Task<Result<client::Attr>> Lookup(const client::Cred& cred, InodeId parent, const std::string& name, uint32_t thread,
                                    uint64_t unique);
  // Returns the saved target of a symbolic link that was just found by a system call's retry after ESTALE, or null if
  // there is none.
  const std::string* TargetOf(InodeId link) const;
  // Cancels the timer that closes the kept files. They are released together with the mount's other handles.
  void Stop() { timer_.reset(); }

 private:
  // One thread's recent lookups, in a fixed table indexed by a hash of the thread id. If two threads collide, one
  // overwrites the other's entry, which only costs that thread its protection against races.
  struct Walker {
    uint32_t thread = 0;
    SteadyTime repeats_until{};
    // HasRetries counts the thread as retrying after ESTALE until this time, unless it sends an OPEN earlier.
    SteadyTime retries_until{};
    int keeps_left = 0;
  };
  Walker& WalkerOf(uint32_t thread);
  struct Kept {
    SteadyTime until;
    uint64_t handle = 0;  // FileHandle::number of the kept file; 0 for a symbolic link
    InodeId link{};
    std::string target{};
  };
  // Keeps the file open, or saves the symbolic link's target, for a short time. Returns false if the inode no longer
  // exists.
  Task<bool> Keep(const client::Cred& cred, client::Attr attr, uint64_t unique);
  void ReleaseOld();

  MountFs& fs_;
  std::array<Walker, 251> walkers_;
  std::deque<Kept> kept_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::fuse
