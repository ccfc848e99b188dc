// LockUsers: tracks which handles of a file depend on which file locks, and which handles have lost a lock.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <tuple>

#include "client/journal/journal.h"
#include "common/base/result.h"
#include "common/cluster/lock_range.h"

namespace shoal::client {

// A handle depends on the locks that were taken through it, and on the fcntl(2) locks of the process that uses it. Once
// one of these locks is lost, other clients may have changed the file unnoticed, so Check fails for that handle from
// then on. Handles that are opened later are not affected.
//
// A database locks bytes of one file, but writes its log to another file, which has no locks. So a mount makes some
// handles "companions" (fuse/fs/companions.h), which depend on all byte-range locks of their process, on any file.
//
// The kernel shares a file's pages among all processes that map it, and writes them back through any handle. So while a
// process that has lost an exclusive lock may still map the file, no page of it is accepted, whatever the handle.
//
// Owned by the file's InodeState, and used only on the engine's event loop. Errors: kIo (Check).
class LockUsers {
 public:
  // Registers a new handle and returns its number. `record` is its HandleRecord, if the client has a journal.
  uint64_t AddHandle(JournalEntry record = {});
  // A pseudo handle number to pass to Locked for locks taken over from the mount's previous process. If such a lock is
  // lost, every handle taken over from that process fails. InheritHandle must be called before any AddHandle.
  static constexpr uint64_t kInherited = 0;
  uint64_t InheritHandle(JournalEntry record);
  void LoseInherited();
  void RemoveHandle(uint64_t handle);
  size_t handles() const { return handles_.size(); }
  // Records which process reads and writes through `handle` from now on. Only a mount serves several processes.
  void UsedBy(uint64_t handle, uint32_t process);

  void Locked(uint64_t handle, uint64_t owner, bool flock);
  // Records that `owner` has no more locks of this kind (flock or fcntl) on the file.
  void Unlocked(uint64_t owner, bool flock);
  // Records that `owner` has lost `ranges`, its locks of this kind (flock or fcntl), so that the handles that depend on
  // them fail. `ranges` is sorted, and not empty.
  void Lose(uint64_t owner, bool flock, std::span<const LockRange> ranges);
  // Records that a lock ended with the session, and that the client has got it back in the next one. No handle fails.
  // But other clients could change the file in between, and this client then discards its unwritten data.
  void Retaken() { ++retakes_; }
  uint64_t retakes() const { return retakes_; }
  // Makes `handle` fail, because its user has lost an exclusive lock on another file.
  void MarkLost(uint64_t handle);

  // Returns the exclusive lock that was taken through `handle` and is lost, if its program still counts on it. Several
  // locks are given as one range that covers them.
  const std::optional<LockRange>& LostExclusive(uint64_t handle) const { return handles_.at(handle).exclusive; }
  // Records that the program no longer counts on that lock.
  void ForgetExclusive(uint64_t handle);

  // Records that `process` has lost an exclusive lock, and may map the file. Requires a handle that is marked as lost.
  void AddLostWriter(uint32_t process);
  // Returns whether the kernel's dirty pages of the file may hold stores of such a process.
  bool DistrustsPages() const { return distrusts_pages_; }
  // Call it when none of lost_writers() maps the file any more, or only one that has locked it again.
  void TrustPages();
  // Returns the processes that have lost an exclusive lock. The set is cleared once all handles that have lost a lock
  // are closed.
  const std::set<uint32_t>& lost_writers() const { return lost_writers_; }

  void MakeCompanion(uint64_t handle, uint32_t process);
  bool IsCompanion(uint64_t handle) const { return companions_.contains(handle); }
  bool HasCompanions() const { return !companions_.empty(); }
  // Returns whether some process has a companion handle both on this file and on the file of `other`. A companion
  // handle relies on its process's locks on other files, as a database's log does.
  bool SharesProcessWith(const LockUsers& other) const;
  // Call this when `processes` have lost byte-range locks on any file. Makes their handles on this file that rely on
  // such locks (companion handles) fail from now on. Returns false if there are none.
  bool LoseCompanionsOf(const std::set<uint32_t>& processes);

  Status Check(uint64_t handle) const { return has_lost_ ? CheckLost(handle) : Status(); }
  bool HasLocks() const { return !locks_.empty(); }
  // Returns whether the caller must call UsedBy to say which process uses a handle. That is needed if the file has
  // fcntl locks, or a process has lost some.
  bool TellsProcessesApart() const { return (HasLocks() && !std::get<0>(*locks_.begin())) || !lost_processes_.empty(); }
  // Returns whether a handle that is marked as having lost a lock is still open.
  bool HasLostHandles() const { return lost_handles_ > 0; }

 private:
  struct User {
    uint32_t process = 0;
    bool lost = false;
    std::optional<LockRange> exclusive;
    JournalEntry record;
  };
  Status CheckLost(uint64_t handle) const;
  void MarkLost(uint64_t handle, const std::optional<LockRange>& exclusive);
  void RecordLoss(uint64_t handle);
  void RecordLosses();

  std::map<uint64_t, User> handles_;
  uint64_t last_handle_ = 0;
  uint64_t last_inherited_ = 0;
  // One entry per lock holder: whether the lock is from flock(2) rather than fcntl(2), its owner, and the handle
  // through which it was taken.
  std::set<std::tuple<bool, uint64_t, uint64_t>> locks_;
  // Maps each process that has lost fcntl locks to the highest handle number at that time. Handles up to that number
  // fail when that process uses them.
  std::map<uint32_t, uint64_t> lost_processes_;
  // Maps each handle that relies on its process's locks on other files to that process.
  std::map<uint64_t, uint32_t> companions_;
  std::set<uint32_t> lost_writers_;
  size_t lost_handles_ = 0;
  uint64_t retakes_ = 0;
  bool has_lost_ = false;
  bool distrusts_pages_ = false;
};

// Returns the error (kIo) for an operation that depended on a file lock that has been lost.
std::unexpected<Error> LockLost();

}  // namespace shoal::client
