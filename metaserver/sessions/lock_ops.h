// Handles the file lock requests GET_LOCK, SET_LOCK and RETURN_LOCKS.
#pragma once

#include <set>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "common/proto/meta.pb.h"
#include "metaserver/sessions/absent_clients.h"
#include "metaserver/sessions/lock_table.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Leases;
class Sessions;
struct Session;

// Handles file lock requests, using a LockTable. After a restart, new locks are granted only when each earlier session
// has reported its locks or has ended.
//
// A file's locks may be delegated to a session that has its exclusive lease and is the only one with locks on it. That
// client, the keeper, then grants them locally (client/cache/locks.h), and the table is outdated. So another session's
// request first recalls the lease, and the keeper's session is not forcibly ended while it may still grant locks.
//
// A client whose session has lapsed may retake its locks with its next session: see AbsentClients.
//
// Namespace thread; owner: Core.
class LockOps final : public Component, CoreContext {
 public:
  LockOps(const CoreContext& context, Sessions& sessions, Leases& leases);
  void Register() override;
  // Restores the locks that `request` lists. If it opens a new session, lists in `response` those that are lost.
  void SessionOpened(const Session& session, const pb::OpenSessionRequest& request, pb::OpenSessionResponse& response);
  // Makes the end of the session final for its locks and open files, even if it has already ended.
  void Forfeit(SessionId session);
  void SessionEnded(SessionId session);
  // Ends all delegations of file locks to the session. Its next SessionOpened must then report all its locks.
  void EndKeeping(SessionId session);
  // Waits until the locks that reconnected clients have claimed are checked, and either restored or recorded as lost.
  Task<void> AwaitChecks();
  // Waits until no client has the file's locks delegated to it (any file's, if `inode` is none), so that a listing is
  // complete. Gives up after two seconds.
  Task<void> AwaitKeepers(InodeId inode);
  bool IsKept(InodeId inode) const { return keepers_.contains(inode); }
  Task<Status> Start() override;
  // Ends all waits, because the metaserver is stopping.
  void Interrupt() override;
  Task<void> Stop() override { return background_.Stop(); }
  LockTable& table() { return table_; }
  const AbsentClients& absent() const { return absent_; }

 private:
  Task<Result<TxnId>> GetLock(CallInfo info, const pb::GetLockRequest& request, pb::GetLockResponse& response);
  Task<Result<TxnId>> SetLock(CallInfo info, const pb::SetLockRequest& request, pb::SetLockResponse& response);
  Task<Result<TxnId>> ReturnLocks(CallInfo info, const pb::ReturnLocksRequest& request,
                                  pb::ReturnLocksResponse& response);
  Task<Status> Take(CallInfo info, const pb::SetLockRequest& request, LockRange span);
  // Returns the session to which the file's locks are delegated, or none.
  SessionId KeeperOf(InodeId inode) const;
  bool MayKeep(SessionId session, InodeId inode);
  // Waits until the table has all locks of the file, recalling a delegation to another session if there is one. A
  // delegation to `session` stays.
  Task<Status> AwaitTable(SessionId session, InodeId inode, SteadyTime deadline);
  void Tick();
  bool Reclaiming() const;
  Task<Status> WaitForReclaims(SteadyTime deadline);
  void SessionLeaves(const Session& session);
  void Retake(const Session& session, const pb::OpenSessionRequest& request, pb::OpenSessionResponse& response);
  void Reclaim(SessionId session, const pb::LockOwnerState& lock);
  void Lose(SessionId session, const pb::LockOwnerState& lock, const Error& why);
  // Restores those of `locks` that the session's restricted client key allows, and records the others as lost.
  Task<void> ReclaimPermitted(SessionId session, std::vector<pb::LockOwnerState> locks);

  Sessions& sessions_;
  Leases& leases_;

  Background background_;
  LockTable table_;
  AbsentClients absent_;
  int checking_ = 0;  // the number of running ReclaimPermitted tasks
  int listing_ = 0;   // the number of running AwaitKeepers calls
  std::unordered_map<InodeId, SessionId> keepers_;
  std::unordered_set<SessionId> forfeited_;  // the live sessions whose end will be final
  // Lock requests, by session and wait id, that have arrived but are not in the table yet.
  std::multiset<std::pair<SessionId, uint64_t>> coming_;
  // Lock requests, by session and wait id, that were cancelled before they reached the table.
  std::set<std::pair<SessionId, uint64_t>> cancelled_;
};

}  // namespace shoal::meta
