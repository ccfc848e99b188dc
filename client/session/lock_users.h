// LockUsers: which handles of a file count on which locks, and which of them have lost one.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <tuple>

#include "client/journal/journal.h"
#include "common/base/result.h"

namespace shoal::client {

// A handle counts on the locks that were taken through it, and on those of fcntl(2) of the process that uses it. Once
// one of them is lost, others may have changed the file behind its user's back: so it is of no use any more. Handles
// that are made later are not concerned.
//
// A database locks bytes of one file, and writes its log to another one, which has no locks. So a mount makes some
// handles companions (fuse/fs/companions.h): they count on all byte-range locks of their process.
//
// Owner: the file's InodeState; lives on the engine's loop. Errors: kIo (Check).
class LockUsers {
 public:
  // Gives the new handle's number. `record`: its HandleRecord, if there is a journal.
  uint64_t AddHandle(JournalEntry record = {});
  // A predecessor's handles come first. Each counts on all locks that are Locked through kInherited.
  static constexpr uint64_t kInherited = 0;
  uint64_t InheritHandle(JournalEntry record);
  void LoseInherited();
  void RemoveHandle(uint64_t handle);
  // The process that reads and writes through it from now on. Only a mount serves several.
  void UsedBy(uint64_t handle, uint32_t process);

  void Locked(uint64_t handle, uint64_t owner, bool flock);
  // The owner has none of that kind any more.
  void Unlocked(uint64_t owner, bool flock);
  // `process`: that took it; 0: not known.
  void Lose(uint64_t owner, bool flock, uint32_t process);

  // The lock that was lost through Lose was an exclusive one.
  void AddLostWriter(uint32_t process) { lost_writers_.insert(process); }
  // The processes that have lost an exclusive lock, for as long as any handle of a lost lock is open.
  const std::set<uint32_t>& lost_writers() const { return lost_writers_; }

  void MakeCompanion(uint64_t handle, uint32_t process);
  bool IsCompanion(uint64_t handle) const { return companions_.contains(handle); }
  bool HasCompanions() const { return !companions_.empty(); }
  // Whether one process has companions of both files.
  bool SharesProcessWith(const LockUsers& other) const;
  // These processes have lost byte-range locks. False: none of them has a companion here.
  bool LoseCompanionsOf(const std::set<uint32_t>& processes);

  Status Check(uint64_t handle) const { return has_lost_ ? CheckLost(handle) : Status(); }
  bool HasLocks() const { return !locks_.empty(); }
  // Whether it matters who uses a handle.
  bool TellsProcessesApart() const { return (HasLocks() && !std::get<0>(*locks_.begin())) || !lost_processes_.empty(); }
  // A handle through which a lost lock was taken is still open.
  bool HasLostHandles() const { return lost_handles_ > 0; }

 private:
  struct User {
    uint32_t process = 0;
    bool lost = false;
    JournalEntry record;
  };
  Status CheckLost(uint64_t handle) const;
  void MarkLost(uint64_t handle);
  void RecordLoss(uint64_t handle);

  std::map<uint64_t, User> handles_;
  uint64_t last_handle_ = 0;
  uint64_t last_inherited_ = 0;
  std::set<std::tuple<bool, uint64_t, uint64_t>> locks_;  // flock, owner, handle
  std::map<uint32_t, uint64_t> lost_processes_;           // and the last handle that there was then
  std::map<uint64_t, uint32_t> companions_;               // the process of each, by handle
  std::set<uint32_t> lost_writers_;
  size_t lost_handles_ = 0;
  bool has_lost_ = false;
};

// What an operation ends with that counted on a lock.
std::unexpected<Error> LockLost();

}  // namespace shoal::client
