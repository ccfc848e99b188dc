// GET_LOCK, SET_LOCK and RETURN_LOCKS.
#pragma once

#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/proto/meta.pb.h"
#include "metaserver/sessions/lock_table.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Leases;
class Sessions;

// Methods for file locks over a LockTable. After a restart new locks are given only when every session from before has
// told which it holds, or has ended.
//
// A session that has a file's exclusive lease, and alone has locks there, may keep them (client/cache/locks.h). The
// table is outdated then, so another session's request first recalls that lease; and the session is not ended before
// its client has stopped granting them. Namespace thread; owner: Core.
class LockOps final : public Component, CoreContext {
 public:
  LockOps(const CoreContext& context, Sessions& sessions, Leases& leases)
      : CoreContext(context),
        sessions_(sessions),
        leases_(leases),
        background_(env_.loop, driver_, [this] { Tick(); }) {}
  void Register() override;
  void SessionOpened(SessionId session, const pb::OpenSessionRequest& request, bool resumed);
  void SessionEnded(SessionId session);
  // The session keeps no file's locks any more: its next SessionOpened tells them all.
  void EndKeeping(SessionId session);
  // Ends when the locks that resumed sessions have told are theirs, or among their lost ones.
  Task<void> AwaitChecks();
  // For people: ends when the table has all locks of the file (none: of all files), or a keeper is overdue.
  Task<void> AwaitKeepers(InodeId inode);
  bool IsKept(InodeId inode) const { return keepers_.contains(inode); }
  Task<Status> Start() override;
  // Ends all waits (the metaserver stops).
  void Interrupt() override;
  Task<void> Stop() override { return background_.Stop(); }
  LockTable& table() { return table_; }

 private:
  Task<Result<TxnId>> GetLock(CallInfo info, const pb::GetLockRequest& request, pb::GetLockResponse& response);
  Task<Result<TxnId>> SetLock(CallInfo info, const pb::SetLockRequest& request, pb::SetLockResponse& response);
  Task<Result<TxnId>> ReturnLocks(CallInfo info, const pb::ReturnLocksRequest& request,
                                  pb::ReturnLocksResponse& response);
  Task<Status> Take(CallInfo info, const pb::SetLockRequest& request, LockRange span);
  // Who keeps the file's locks; none: nobody does.
  SessionId KeeperOf(InodeId inode) const;
  bool MayKeep(SessionId session, InodeId inode);
  // Ends when the table has all locks of the file, or this session keeps them.
  Task<Status> AwaitTable(SessionId session, InodeId inode, SteadyTime deadline);
  void Tick();
  bool Reclaiming() const;
  Task<Status> WaitForReclaims(SteadyTime deadline);
  void Reclaim(SessionId session, const pb::LockOwnerState& lock);
  void Lose(SessionId session, const pb::LockOwnerState& lock, const Error& why);
  // Those that a user of a client key may have.
  Task<void> ReclaimPermitted(SessionId session, std::vector<pb::LockOwnerState> locks);

  Sessions& sessions_;
  Leases& leases_;

  Background background_;
  LockTable table_;
  int checking_ = 0;  // sessions in ReclaimPermitted
  int listing_ = 0;   // calls of AwaitKeepers
  std::unordered_map<InodeId, SessionId> keepers_;
  std::multiset<std::pair<SessionId, uint64_t>> coming_;  // waits that are not in the table yet
  std::set<std::pair<SessionId, uint64_t>> cancelled_;    // before they got there
};

}  // namespace shoal::meta
