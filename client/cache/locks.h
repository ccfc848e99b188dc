// Locks: the locks of fcntl(2) and flock(2) that programs of this client hold.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <unordered_map>
#include <unordered_set>

#include "client/cache/lock_table.h"
#include "client/state/core.h"
#include "common/base/clock.h"

namespace shoal::client {

// The metaserver decides who gets a lock. But a database changes its locks many times for each transaction, and seldom
// shares its file. So a client that holds a file's exclusive lease and changes locks there often may be allowed to keep
// them for a second: it decides by itself, and tells the metaserver what it holds when it returns them. It returns them
// sooner if it gives up the lease, or a program has to wait for a lock. While they are in use, it renews the term.
//
// All locks are lost with the session, and single ones when the metaserver does not give them back after a restart.
// Their handles are marked then (LockUsers).
//
// Locks in snapshots have no writer to keep out. They hold only within this client, and are never lost.
//
// Owner: EngineImpl; lives on its loop. Errors: the metaserver's; kWouldBlock; kInterrupted after Cancel.
class Locks {
 public:
  using Key = LockTable::Key;
  explicit Locks(Core& core) : core_(core), returned_(core.loop), local_changed_(core.loop) {}
  // Called with each file to which what was written under a lock must not go any more; the leases are lost by then.
  void OnLost(std::function<void(const StatePtr&)> discard) { discard_ = std::move(discard); }

  // See Engine::SetLock and what follows it.
  Task<Status> Lock(const Cred& cred, Key key, LockRange range, uint64_t wait_id);
  Task<Status> Unlock(const Cred& cred, Key key, LockRange range);
  void Cancel(uint64_t wait_id);
  Task<Result<std::optional<LockRange>>> Test(const Cred& cred, Key key, LockRange range);
  bool Holds(const Key& key) const { return table_.Holds(key) || local_.Holds(key); }
  bool HoldsPartOf(const Key& key, const LockRange& range) const { return table_.HoldsPartOf(key, range); }
  // After Core::stopping was set.
  void Stop() { local_changed_.WakeAll(); }

  // Ends when the metaserver knows all locks of the file, and decides about them again; however long that takes.
  Task<void> Return(InodeId inode);
  Task<void> ReturnAll();
  void Tick();
  // Forgets the locks of a session that has ended, since others may have them now.
  void CheckSession();
  // Forgets the answer's lost_locks.
  void Lose(const pb::OpenSessionResponse& response);
  // What a resumed session holds.
  void FillOpen(pb::OpenSessionRequest& request);
  // A predecessor's locks, after its files and handles.
  void Inherit(JournalEntry entry);
  std::vector<Inheritance::Lock> EndInheriting();

 private:
  // A file whose locks were changed lately.
  struct File {
    BootTime used{};         // when the last request was made
    int asked = 0;           // requests, since it was quiet
    int under_way = 0;       // of them
    bool granted = false;    // the metaserver takes this client for the keeper
    uint64_t since = 0;      // LeaseBook::Now, before that was asked for; 0: it is of no use
    bool changed = false;    // the metaserver's table is outdated
    bool returning = false;  // RETURN_LOCKS is under way
    bool renewable = false;  // another term may be asked for
  };
  // A call of Lock that may wait; lives in its frame.
  struct Wait {
    uint64_t id = 0;
    bool sent = false;
    bool cancelled = false;
  };
  // Null unless this client may decide about the file's locks now.
  File* Kept(InodeId inode);
  Task<void> Renew(InodeId inode, File* file);
  // `wait`, here and below: null when it is not to wait.
  Task<Status> Take(const Cred& cred, Key key, LockRange range, Wait* wait);
  Task<Status> TakeLocal(Key key, LockRange range, const Wait* wait);
  // Takes it out of the table.
  void Forget(const Key& key, const LockRange& range);
  Task<Status> Ask(const Cred& cred, pb::SetLockRequest request, Wait* wait = nullptr);
  Task<Result<pb::SetLockResponse>> Send(const Cred& cred, pb::SetLockRequest* request, Wait* wait);
  // `owned_since`: LeaseBook::Now before the request; 0: the exclusive lease was not held then.
  void HearUsers(InodeId inode, bool alone, uint64_t owned_since);
  // `files`: more that have lost a lock.
  void Lose(const LockTable& lost, std::unordered_set<InodeId> files);
  // Does nothing unless the locks are kept. Gives whether a return is under way, this one or an earlier one.
  bool BeginReturn(InodeId inode);
  // Return, for a program: it ends with the timeout, or when its wait is cancelled.
  Task<Status> AwaitReturn(InodeId inode, const Wait* wait = nullptr);
  Task<void> TellAll(InodeId inode, bool changed);

  Core& core_;
  LockTable table_{core_.journal};
  uint64_t session_ = 0;  // that has them
  std::unordered_map<InodeId, File> files_;
  std::multimap<uint64_t, Wait*> waits_;  // by their ids
  size_t parked_ = 0;                     // requests under way that may wait at the metaserver
  // Files that were unlocked before all was stored. The lease makes the next holder wait, until the session ends.
  std::unordered_set<InodeId> unlocked_early_;
  std::function<void(const StatePtr&)> discard_;
  WaitList returned_;
  LockTable local_{core_.journal};  // in snapshots
  WaitList local_changed_;
};

}  // namespace shoal::client
