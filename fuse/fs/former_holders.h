// FormerHolders: keeps a program that has lost an exclusive lock from changing any file.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>

#include "client/base/attr.h"
#include "client/session/lock_fence.h"
#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"
#include "fuse/proc/lineage.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;
struct RawRequest;

// A lock file guards other files, and nothing says which. So while a handle that has lost an exclusive lock is open,
// the mount refuses every change by a "former holder": a process that has a descriptor of that handle, or a descendant
// of one. That ends when the program closes the handle, unlocks it, or locks the file again.
//
// /proc shows which files a process has open, but not through which handle. So a descriptor of the file counts as one
// of the lost handle if the process has opened or locked that handle, or if neither it nor an ancestor has opened
// another. A caller that can't be inspected counts as a former holder if it is the user who opened the handle.
//
// Nothing is read from /proc while no lock is lost. Owner: MountFs; runs on the mount's event loop. Errors: kIo.
class FormerHolders final : public client::LockFence {
 public:
  explicit FormerHolders(MountFs& fs) : fs_(fs) {}

  // Also stops the changes that former holders have under way. It discards their buffered writes, and makes the handles
  // fail through which they are writing, or may be storing into a mapping.
  Task<void> LocksLost() override;
  bool IsRaised() override;
  Task<Status> Admit(const client::Cred& caller) override;
  // Returns whether the request is a change that must wait for Admit.
  bool MustAsk(const RawRequest& request);
  // Like Admit, for a handle that has just been opened. No request announces a store into a mapping, so a former holder
  // gets no O_RDWR handle, except to lock its file again.
  Task<Status> AdmitHandle(const FileHandle& handle);

  // Call these when `range` has been locked or unlocked through `handle`.
  void Locked(const FileHandle& handle, const client::LockRange& range);
  void Unlocked(const FileHandle& handle, const client::LockRange& range);

 private:
  struct Known {
    Lineage lineage;
    SteadyTime read_at;
  };
  // Returns a handle whose lost lock the first process of `lineage` counts on, or null.
  const FileHandle* FindLoss(const Lineage& lineage) const;
  bool CountsOn(const FileHandle& lost, const Lineage& lineage) const;
  bool IsKnownBystander(uint32_t process) const;
  bool HasLostLock(InodeId file) const;
  Task<void> StopHandle(uint64_t number);
  Task<void> StopMappings(InodeId file, std::set<uint32_t> processes);

  MountFs& fs_;
  // The numbers of the handles that have lost an exclusive lock. IsRaised removes those that no longer count.
  std::set<uint64_t> lost_;
  // Maps the handles that have since got an exclusive lock on one of those files to the processes that took it.
  std::map<uint64_t, uint32_t> successors_;
  std::unordered_map<uint32_t, Known> known_;  // by process
};

}  // namespace shoal::fuse
