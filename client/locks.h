// Locks: the locks of fcntl(2) and flock(2) that programs of this client hold.
#pragma once

#include <optional>
#include <unordered_map>

#include "client/core.h"
#include "client/lock_table.h"

namespace shoal::client {

// The metaserver decides who gets a lock. But a database changes its locks many times for each transaction, and seldom
// shares its file. So a client that holds a file's exclusive lease and changes locks there often may be allowed to keep
// them for a second: it decides by itself, and tells the metaserver what it holds when it returns them. It returns them
// sooner if it gives up the lease, or a program has to wait for a lock.
//
// Owner: EngineImpl; lives on its loop. Errors: the metaserver's; kWouldBlock; kInterrupted after Cancel.
class Locks {
 public:
  using Key = LockTable::Key;
  explicit Locks(Core& core) : core_(core), returned_(core.loop) {}

  // See Engine::SetLock and what follows it.
  Task<Status> Lock(const Cred& cred, Key key, LockRange range, uint64_t wait_id);
  Task<Status> Unlock(const Cred& cred, Key key, LockRange range);
  void Cancel(uint64_t wait_id);
  Task<Result<std::optional<LockRange>>> Test(const Cred& cred, Key key, LockRange range);
  bool Holds(const Key& key) const { return table_.Holds(key); }

  // Ends when the metaserver knows all locks of the file, and decides about them again; however long that takes.
  Task<void> Return(InodeId inode);
  void Tick();
  // Forgets the locks of a session that has ended, since others may have them now.
  void CheckSession();
  // What a resumed session holds.
  void FillOpen(pb::OpenSessionRequest& request);

 private:
  // A file whose locks were changed lately.
  struct File {
    SteadyTime used{};       // when the last request was made
    int asked = 0;           // requests, since it was quiet
    int under_way = 0;       // of them
    bool granted = false;    // the metaserver takes this client for the keeper
    uint64_t since = 0;      // LeaseBook::Now, before that was asked for; 0: it is of no use
    bool changed = false;    // the metaserver's table is outdated
    bool returning = false;  // RETURN_LOCKS is under way
  };
  // Null unless this client may decide about the file's locks now.
  File* Kept(InodeId inode);
  Task<Status> Ask(const Cred& cred, pb::SetLockRequest request);
  // Does nothing unless the locks are kept. Gives whether a return is under way, this one or an earlier one.
  bool BeginReturn(InodeId inode);
  // Return, for a program: it ends with the timeout, or when its wait is cancelled.
  Task<Status> AwaitReturn(InodeId inode, uint64_t wait_id = 0);
  Task<void> TellAll(InodeId inode, bool changed);

  Core& core_;
  LockTable table_;
  uint64_t session_ = 0;  // that has them
  std::unordered_map<InodeId, File> files_;
  std::unordered_map<uint64_t, bool> unsent_waits_;  // by their ids: whether each was cancelled
  WaitList returned_;
};

}  // namespace shoal::client
