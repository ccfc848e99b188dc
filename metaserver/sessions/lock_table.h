// File locks: fcntl ranges and flock, in memory. A restarted metaserver gets them back from its clients.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "common/base/result.h"
#include "metaserver/sessions/lock_set.h"

namespace shoal {

// All locks of all files, with the waits for them. fcntl locks of one owner split and merge as POSIX says, and a wait
// that would close a circle of waiting owners is refused (kDeadlock); flock locks cover the whole file, and changing
// one gives the old up first, as Linux does. The two kinds do not see each other. Lives on the namespace thread. Owner:
// LockOps. Callbacks of waits are called from within the function that made the lock free; they must not call back
// into the table.
class LockTable {
 public:
  // Called once: success, kInterrupted (cancelled by its client) or kCancelled (given up). Returns false if nobody is
  // there to take the lock any more (the connection is gone): it is then not given.
  using Granted = std::function<bool(Status)>;

  // A lock that keeps `owner` from getting `span`, if there is one (F_GETLK).
  std::optional<LockRange> Test(InodeId inode, bool flock, LockOwner owner, const LockRange& span) const;
  // Takes it or fails with kWouldBlock.
  Status Lock(InodeId inode, bool flock, LockOwner owner, const LockRange& span);
  // Takes it now (`granted` is called before this returns) or when it becomes free; in the order of asking, but
  // one that can have its lock does not wait behind one that cannot. kDeadlock, through `granted`, as above.
  void LockOrWait(InodeId inode, bool flock, LockOwner owner, const LockRange& span, uint64_t wait_id, Granted granted);
  void Unlock(InodeId inode, bool flock, LockOwner owner, const LockRange& span);
  // Ends the wait (all with this id) with kInterrupted. False if there is none (it was given, or never came).
  bool Cancel(SessionId session, uint64_t wait_id);
  // Ends the waits of a session with kCancelled (its connection was lost; it will ask again).
  void DropWaits(SessionId session);
  // Ends all waits with kCancelled.
  void CancelAll();
  // Gives up all that the session holds and waits for.
  void ReleaseSession(SessionId session);
  // Gives up the session's locks on one file.
  void Release(InodeId inode, SessionId session);
  std::vector<InodeId> FilesOf(SessionId session) const;
  bool IsAwaited(InodeId inode) const;
  // Returns whether a lock of `holder` conflicts with another session's request for `span`.
  bool Blocks(SessionId holder, InodeId inode, bool flock, const LockRange& span) const;
  // A lock that a resumed session says it holds: kExists if another has got it meanwhile.
  Status Reclaim(InodeId inode, bool flock, LockOwner owner, const LockRange& span);
  // Whether no other session holds a lock on the file, and nobody waits for one.
  bool IsAlone(InodeId inode, SessionId session) const;
  // Gives up all locks of a file.
  void Clear(InodeId inode);

  size_t held() const;
  size_t waiting() const { return waits_.size(); }
  // A lock, or a wait for one. A plain value.
  struct Entry {
    InodeId inode;
    bool flock = false;
    LockOwner owner;
    LockRange span;
    bool waiting = false;
  };
  // Calls `visit` for the files from `first` on, until it returns false: with the locks of each, then with its waits.
  void Visit(InodeId first, FunctionRef<bool(const Entry&)> visit) const;

 private:
  struct Wait {
    uint64_t id;
    InodeId inode;
    bool flock;
    LockOwner owner;
    LockRange span;
    Granted granted;
  };
  struct File {
    LockSet ranges, flocks;
    std::map<uint64_t, const Wait*> waits;  // by their numbers
    LockSet& Of(bool flock) { return flock ? flocks : ranges; }
    const LockSet& Of(bool flock) const { return flock ? flocks : ranges; }
  };

  bool WouldDeadlock(InodeId inode, LockOwner owner, const LockRange& span) const;
  // Gives what has become free on this file.
  void Serve(InodeId inode);
  Wait TakeWait(uint64_t number);
  bool EndWaits(SessionId session, uint64_t first_id, uint64_t last_id, const Error& why);

  std::map<InodeId, File> files_;   // that have a lock
  std::map<uint64_t, Wait> waits_;  // numbered in the order of asking
  uint64_t last_wait_ = 0;
  std::set<SessionId> lockers_;  // have ever had a lock: the end of another session needs no search
  std::set<std::tuple<SessionId, uint64_t, uint64_t>> waits_by_id_;  // and each one's number
  std::set<std::pair<LockOwner, uint64_t>> waits_by_owner_;          // the same, of fcntl
};

}  // namespace shoal
