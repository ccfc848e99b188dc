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

// The metaserver decides who gets a lock. But a database changes its locks many times per transaction, and seldom
// shares its file. So the metaserver may delegate a file's locks for a second to a client that holds the file's
// exclusive lease and changes locks often (the code calls these locks "kept"). That client grants locks by itself, and
// reports what it holds when it returns the delegation. It renews the delegation while it is in use, and returns it
// early if it gives up the lease or a program has to wait for a lock.
//
// The client claims its locks whenever it resumes its session or opens a new one. A lock is lost if the metaserver does
// not grant it again. After the end of a session, it grants only those that nobody has asked for meanwhile. The file
// handles that depend on a lost lock fail with kIo (LockUsers).
//
// Files in snapshots have no writer to keep out, so their locks apply only within this client, and are never lost.
//
// Owned by EngineImpl, and used only on its event loop. Returns the session's and the metaserver's errors, such as
// kWouldBlock, kTimeout or kInvalidArgument, and kInterrupted after Cancel.
class Locks {
 public:
  using Key = LockTable::Key;
  explicit Locks(Core& core) : core_(core), returned_(core.loop), local_changed_(core.loop) {}
  // Sets the callback that discards a file's unstored writes when the lock that protected them is lost. It is called
  // once per file, after the client has forgotten its leases.
  void OnLost(std::function<void(const StatePtr&)> discard) { discard_ = std::move(discard); }

  // These implement Engine::SetLock and the other lock calls of client/engine.h, which documents them.
  Task<Status> Lock(const Cred& cred, Key key, LockRange range, uint64_t wait_id);
  Task<Status> Unlock(const Cred& cred, Key key, LockRange range);
  void Cancel(uint64_t wait_id);
  Task<Result<std::optional<LockRange>>> Test(const Cred& cred, Key key, LockRange range);
  bool Holds(const Key& key) const { return table_.Holds(key) || local_.Holds(key); }
  bool HoldsPartOf(const Key& key, const LockRange& range) const { return table_.HoldsPartOf(key, range); }
  // Wakes the calls that wait for a lock on a file in a snapshot, so that they fail. Set Core::stopping first.
  void Stop() { local_changed_.WakeAll(); }

  // If the metaserver has let this client grant the file's locks by itself, ends that delegation, and waits until the
  // metaserver has received the list of held locks. There is no timeout.
  Task<void> Return(InodeId inode);
  Task<void> ReturnAll();
  void Tick();
  // Forgets the locks that the metaserver lists in response.lost_locks. The handles that depended on them then fail.
  void Lose(const pb::OpenSessionResponse& response);
  // Lists the locks that this client holds, in the request that resumes its session or opens the next.
  void FillOpen(pb::OpenSessionRequest& request);
  // Takes over a lock from the journal of the mount's previous worker process. Call it after inheriting files and
  // handles.
  void Inherit(JournalEntry entry);
  std::vector<Inheritance::Lock> EndInheriting();

 private:
  // The state of a file whose locks were changed recently.
  struct File {
    BootTime used{};       // when the last lock request or successful renewal was sent
    int asked = 0;         // lock requests sent since this entry was created
    int under_way = 0;     // lock requests and renewals in flight
    bool granted = false;  // the metaserver has delegated the file's locks to this client
    // The logical time (LeaseBook::Now) just before the client asked for the right to grant the file's locks locally.
    // That right is valid only if the client has held the file's exclusive lease ever since. 0: not valid.
    uint64_t since = 0;
    bool changed = false;    // locks were changed locally, so the metaserver's table is outdated
    bool returning = false;  // the locks are being handed back to the metaserver (RETURN_LOCKS)
    bool renewable = false;  // the metaserver allows this client to extend its right to grant the locks locally
  };
  // The state of a blocking call of Lock. It lives in that call's coroutine frame.
  struct Wait {
    uint64_t id = 0;
    bool sent = false;
    bool cancelled = false;
  };
  // Returns the file's entry if the metaserver's permission to grant its locks locally is valid now, else null.
  File* Kept(InodeId inode);
  Task<void> Renew(InodeId inode, File* file);
  // In this and the following functions, `wait` is null for a non-blocking request.
  Task<Status> Take(const Cred& cred, Key key, LockRange range, Wait* wait);
  Task<Status> TakeLocal(Key key, LockRange range, const Wait* wait);
  // Removes the range from this client's lock table, without telling the metaserver.
  void Forget(const Key& key, const LockRange& range);
  Task<Status> Ask(const Cred& cred, pb::SetLockRequest request, Wait* wait = nullptr);
  Task<Result<pb::SetLockResponse>> Send(const Cred& cred, pb::SetLockRequest* request, Wait* wait);
  // Records the metaserver's answer to whether this client is the only one that has the file open (`alone`).
  // `owned_since` is the logical time (LeaseBook::Now) before the request, or 0 if the client lacked the exclusive
  // lease then.
  void HearUsers(InodeId inode, bool alone, uint64_t owned_since);
  // Makes the handles that depend on the `lost` locks fail, forgets all leases, and discards the affected files'
  // buffered writes. `files` names further files whose writes must be discarded.
  void Lose(const LockTable& lost, std::unordered_set<InodeId> files);
  // Starts handing the file's locks back to the metaserver, if they are delegated to this client. Returns whether a
  // hand-back is running, whether this call or an earlier one started it.
  bool BeginReturn(InodeId inode);
  // Hands the file's locks back to the metaserver if they are delegated to this client, and waits for that on behalf of
  // a program's lock call. Fails after the client's timeout if `wait` is null, and else when `wait` is cancelled.
  Task<Status> AwaitReturn(InodeId inode, const Wait* wait = nullptr);
  Task<void> TellAll(InodeId inode, bool changed);

  Core& core_;
  LockTable table_{core_.journal};
  std::unordered_map<InodeId, File> files_;
  std::multimap<uint64_t, Wait*> waits_;  // blocking Lock calls, by wait id
  size_t parked_ = 0;                     // lock requests in flight that count against Session::max_waits
  // Files that were unlocked while they still had unstored writes. That is safe while the session lasts, because the
  // lock's next holder must recall the lease first. If the session ends, those writes are discarded, unless the client
  // retakes another lock on the file.
  std::unordered_set<InodeId> unlocked_early_;
  std::function<void(const StatePtr&)> discard_;
  WaitList returned_;
  LockTable local_{core_.journal};  // locks on files in snapshots, which the metaserver never sees
  WaitList local_changed_;
};

}  // namespace shoal::client
