#include "metaserver/sessions/lock_ops.h"

#include <algorithm>
#include <ranges>
#include <tuple>

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "metaserver/sessions/key_rights.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

// How often a request checks for its cancellation while it waits for delegated or reclaimed locks.
constexpr Duration kLookForCancel = 500ms;

Result<LockRange> SpanOf(const pb::LockRange& range) {
  LockRange span;
  span.start = range.start();
  span.end = range.end();
  span.exclusive = range.exclusive();
  span.pid = range.pid();
  if (!span.IsValid()) {
    return Fail(ErrorCode::kInvalidArgument, "the lock's range ends before it starts, or beyond 2^63-1");
  }
  return span;
}

// While it exists, exempts a waiting request from its connection's request limit (Connection::Park). Otherwise waiting
// requests could block the unlock that they wait for.
class Parked {
 public:
  explicit Parked(std::shared_ptr<Connection> connection)
      : connection_(std::move(connection)), refused_(connection_ && !connection_->Park()) {}
  ~Parked() {
    if (connection_ && !refused_) connection_->Unpark();
  }
  Parked(const Parked&) = delete;
  Parked& operator=(const Parked&) = delete;
  Status status() const {
    return refused_ ? Fail(ErrorCode::kOverloaded, "too many requests of this client wait for locks") : Status();
  }

 private:
  std::shared_ptr<Connection> connection_;
  bool refused_;
};

auto KeyOf(const pb::LockOwnerState& lock) {
  return std::tuple(lock.inode(), lock.owner(), lock.flock(), lock.range().start());
}

AbsentClients::Identity IdentityOf(const Session& session) {
  // Only the process that has lost a lock may retake it. One that takes a mount over too late may fail the file's
  // handles (client/ops/succession.h), and so must not keep others out.
  return {session.client_uuid, session.generation, session.client_key};
}

}  // namespace

LockOps::LockOps(const CoreContext& context, Sessions& sessions, Leases& leases)
    : CoreContext(context),
      sessions_(sessions),
      leases_(leases),
      background_(env_.loop, driver_, [this] { Tick(); }),
      absent_(table_, [this](SessionId session, InodeId file) { sessions_.Disown(session, file); }) {}

void LockOps::Register() {
  driver_.OnTask(pb::GET_LOCK, this, &LockOps::GetLock);
  driver_.OnTask(pb::SET_LOCK, this, &LockOps::SetLock);
  driver_.OnTask(pb::RETURN_LOCKS, this, &LockOps::ReturnLocks);
  sessions_.OnLeaving([this](const Session& session) { SessionLeaves(session); });
  sessions_.OnEnded([this](SessionId id) { SessionEnded(id); });
}

Task<Status> LockOps::Start() {
  background_.Start();
  co_return Status();
}

bool LockOps::Reclaiming() const { return checking_ > 0 || !sessions_.AreAllBack(); }

Task<Status> LockOps::WaitForReclaims(SteadyTime deadline) {
  while (Reclaiming()) {
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    if (std::chrono::steady_clock::now() > deadline) {
      co_return Fail(ErrorCode::kNotReady, "waiting for clients to reconnect after the metaserver's restart");
    }
    co_await background_.WaitForChange();
  }
  co_return Status();
}

Task<Result<TxnId>> LockOps::GetLock(CallInfo info, const pb::GetLockRequest& request, pb::GetLockResponse& response) {
  CO_TRY_ASSIGN(const LockRange span, SpanOf(request.range()));
  LockOwner owner{SessionId(request.caller().session()), request.owner()};
  const Parked parked(info.connection);
  CO_TRY(co_await AwaitTable(owner.session, InodeId(request.inode()), info.deadline));
  absent_.Yield(InodeId(request.inode()), false, span);
  auto blocker = table_.Test(InodeId(request.inode()), false, owner, span);
  response.set_locked(blocker.has_value());
  if (blocker) {
    response.mutable_range()->set_start(blocker->start);
    response.mutable_range()->set_end(blocker->end);
    response.mutable_range()->set_exclusive(blocker->exclusive);
    response.mutable_range()->set_pid(blocker->pid);
  }
  co_return TxnId();
}

Task<Result<TxnId>> LockOps::SetLock(CallInfo info, const pb::SetLockRequest& request, pb::SetLockResponse& response) {
  const SessionId session(request.caller().session());
  if (request.cancel()) {
    // The request to cancel may not have reached the lock table yet. If so, remember the cancellation for it.
    if (!table_.Cancel(session, request.cancel()) && (Reclaiming() || coming_.contains({session, request.cancel()})))
      cancelled_.emplace(session, request.cancel());
    co_return TxnId();
  }
  CO_TRY_ASSIGN(const LockRange span, SpanOf(request.range()));
  const InodeId inode(request.inode());
  if (request.unlock()) {
    // Wait until the locks claimed by reconnected clients are restored, or this lock could come back after the unlock.
    // This does not wait for clients that are still absent.
    if (checking_ > 0) co_await AwaitChecks();
    CO_TRY(sessions_.CheckGeneration(request.caller()));
    table_.Unlock(inode, request.flock(), {session, request.owner()}, span);
  } else {
    CO_TRY(co_await Take(std::move(info), request, span));
  }
  response.set_alone(sessions_.IsOnlyUser(session, inode));
  response.set_keep(request.keep() && MayKeep(session, inode));
  if (response.keep()) {
    keepers_[inode] = session;
    absent_.YieldAll(inode);
    sessions_.Find(session)->ends_after = Now() + kLockDelegationTerm;
  }
  co_return TxnId();
}

Task<Status> LockOps::Take(CallInfo info, const pb::SetLockRequest& request, LockRange span) {
  const InodeId inode(request.inode());
  const LockOwner owner{SessionId(request.caller().session()), request.owner()};
  const Parked parked(info.connection);
  if (request.wait()) {
    CO_TRY(parked.status());
  }
  const std::pair wait(owner.session, request.wait_id());
  const auto coming = coming_.insert(wait);
  Status ready;
  do {
    ready = co_await AwaitTable(owner.session, inode, std::min(info.deadline, Now() + kLookForCancel));
  } while (!ready && IsRetryable(ready.error().code) && Now() < info.deadline && !cancelled_.contains(wait) &&
           !background_.stopping());
  coming_.erase(coming);
  if (cancelled_.contains(wait)) {
    // Keep the cancellation while a resent copy of the request waits.
    if (!coming_.contains(wait)) cancelled_.erase(wait);
    co_return Fail(ErrorCode::kInterrupted, "the wait for the lock was cancelled");
  }
  CO_TRY(ready);
  // Grant no lock to a session that has ended meanwhile, since nothing would release it.
  if (!sessions_.Find(owner.session)) co_return NoSession();
  CO_TRY(sessions_.CheckGeneration(request.caller()));
  absent_.Yield(inode, request.flock(), request.flock() ? LockRange{.exclusive = span.exclusive} : span);
  if (!request.wait()) co_return table_.Lock(inode, request.flock(), owner, span);
  auto answer = std::make_shared<OneShot<Status>>(background_.loop());
  std::shared_ptr<Connection> connection = info.connection;
  LockTable::Granted granted = [answer, connection](Status status) {
    answer->Set(status);  // wake the waiting task, even if its connection has closed
    return !connection || !connection->closed();
  };
  table_.LockOrWait(inode, request.flock(), owner, span, request.wait_id(), std::move(granted));
  OneShot<Status>& given = *answer;
  co_return co_await given;
}

// ---- locks delegated to clients ----

SessionId LockOps::KeeperOf(InodeId inode) const {
  const auto found = keepers_.find(inode);
  return found == keepers_.end() ? SessionId() : found->second;
}

bool LockOps::MayKeep(SessionId session, InodeId inode) {
  const Session* asker = sessions_.Find(session);
  if (!asker || asker->ending || listing_ > 0) return false;
  return !Reclaiming() && leases_.Held(session, inode) == LeaseMode::kExclusive && !leases_.IsSharedLately(inode) &&
         !leases_.WritesRanges(session, inode) && table_.IsAlone(inode, session);
}

Task<Status> LockOps::AwaitTable(SessionId session, InodeId inode, SteadyTime deadline) {
  auto is_kept = [&] { return KeeperOf(inode) && KeeperOf(inode) != session; };
  auto recall = [&](View& view) -> Status {
    TRY(leases_.Tell(view, session, inode, LeaseMode::kNone));
    // A client returns its delegated locks before it answers the recall. So the delegation still exists only if the
    // client never learned of it; drop it.
    view.OnApplied([&](TxnId) {
      if (is_kept()) keepers_.erase(inode);
    });
    return {};
  };
  CO_TRY(co_await WaitForReclaims(deadline));
  while (is_kept()) {
    CO_TRY(co_await driver_.Execute(recall, CommitLevel::kLogged, deadline));
  }
  co_return Status();
}

// Only waits, and recalls nothing: a recall could evict a silent client, which a mere listing must not do.
Task<void> LockOps::AwaitKeepers(InodeId inode) {
  const SteadyTime overdue = Now() + 2 * kLockDelegationTerm;
  ++listing_;
  while ((inode ? IsKept(inode) : !keepers_.empty()) && Now() < overdue && !background_.stopping())
    co_await background_.WaitForChange();
  --listing_;
}

// Renews or ends the delegation of a file's locks. Delegations don't survive a restart: a client ends them when it
// reconnects, and reports its locks with its session.
Task<Result<TxnId>> LockOps::ReturnLocks(CallInfo, const pb::ReturnLocksRequest& request,
                                         pb::ReturnLocksResponse& response) {
  const SessionId session(request.caller().session());
  const InodeId inode(request.file());
  // First let the locks claimed at a reconnection be restored, since they are older than this request.
  if (checking_ > 0) co_await AwaitChecks();
  CO_TRY(sessions_.CheckGeneration(request.caller()));
  if (!session || KeeperOf(inode) != session) co_return TxnId();
  if (request.renew()) {
    response.set_alone(sessions_.IsOnlyUser(session, inode));
    response.set_renewed(MayKeep(session, inode));
    if (response.renewed()) sessions_.Find(session)->ends_after = Now() + kLockDelegationTerm;
    co_return TxnId();
  }
  keepers_.erase(inode);
  if (!request.changed()) co_return TxnId();
  table_.Clear(inode);
  for (const pb::LockOwnerState& lock : request.locks()) {
    if (lock.inode() == inode.value) Reclaim(session, lock);
  }
  co_return TxnId();
}

// ---- sessions ----

void LockOps::EndKeeping(SessionId session) {
  std::erase_if(keepers_, [session](const auto& entry) { return entry.second == session; });
}

void LockOps::Forfeit(SessionId session) {
  if (sessions_.Find(session)) forfeited_.insert(session);
  else absent_.Drop(session);
}

void LockOps::SessionLeaves(const Session& session) {
  if (forfeited_.erase(session.id) || !sessions_.Lapsed(session.id)) return absent_.Drop(IdentityOf(session));
  AbsentClients::Client client{.identity = IdentityOf(session),
                               .name = session.name,
                               .host = session.host,
                               .opened_ns = session.opened_ns,
                               .last_seen = session.last_seen,
                               .holds = !session.knows_of_end && !leases_.HasExited(session.id)};
  if (client.holds) client.open_files.assign_range(std::views::keys(session.opens));
  for (const InodeId file : client.open_files) sessions_.known().Add(session.id, file);
  absent_.Add(session.id, std::move(client));
}

void LockOps::SessionEnded(SessionId session) {
  std::vector<InodeId> delegated;
  for (const auto& [inode, keeper] : keepers_) {
    if (keeper == session) delegated.push_back(inode);
  }
  EndKeeping(session);
  absent_.KeepLocks(session, delegated);
}

void LockOps::Retake(const Session& session, const pb::OpenSessionRequest& request, pb::OpenSessionResponse& response) {
  // The client repeats the request if it gets no answer, and may have unlocked since.
  table_.ReleaseSession(session.id);
  const AbsentClients::Identity client = IdentityOf(session);
  absent_.Returned(client);
  const std::unordered_set<uint64_t> buffering(request.exclusive().begin(), request.exclusive().end());
  std::unordered_set<uint64_t> lost;
  for (const pb::LockOwnerState& lock : request.locks()) {
    const InodeId inode(lock.inode());
    const Result<LockRange> span = SpanOf(lock.range());
    const bool unnoticed =
        span && absent_.MayRetake(client, {inode, lock.flock(), *span, buffering.contains(lock.inode())});
    if (!unnoticed || !table_.Reclaim(inode, lock.flock(), {session.id, lock.owner()}, *span)) lost.insert(inode.value);
  }
  for (const uint64_t inode : lost) table_.Release(InodeId(inode), session.id);
  for (const pb::LockOwnerState& lock : request.locks()) {
    if (lost.contains(lock.inode())) *response.add_lost_locks() = lock;
  }
}

void LockOps::SessionOpened(const Session& opened, const pb::OpenSessionRequest& request,
                            pb::OpenSessionResponse& response) {
  const SessionId session = opened.id;
  if (!response.resumed()) return Retake(opened, request, response);
  table_.DropWaits(session);  // the client resends the lock requests that it still waits for
  // Don't restore locks already recorded as lost. The client has not learned of the loss yet, and others may have held
  // them since.
  std::set<decltype(KeyOf(pb::LockOwnerState()))> lost;
  for (const pb::LockOwnerState& lock : opened.lost_locks) lost.insert(KeyOf(lock));
  const bool limited = opened.rights && (opened.rights->squash() || opened.rights->root());
  std::vector<pb::LockOwnerState> to_check;
  for (const pb::LockOwnerState& lock : request.locks()) {
    if (lost.contains(KeyOf(lock))) continue;
    if (limited) to_check.push_back(lock);
    else Reclaim(session, lock);
  }
  if (to_check.empty()) return;
  ++checking_;
  driver_.Spawn(ReclaimPermitted(session, std::move(to_check)));
}

Task<void> LockOps::AwaitChecks() {
  while (checking_ > 0 && !background_.stopping()) co_await background_.WaitForChange();
}

void LockOps::Reclaim(SessionId session, const pb::LockOwnerState& lock) {
  Result<LockRange> span = SpanOf(lock.range());
  // Skip a file whose locks are delegated. That client sends its list with RETURN_LOCKS, and no other session has locks
  // there.
  if (!span || KeeperOf(InodeId(lock.inode()))) return;
  LockOwner owner{session, lock.owner()};
  Status taken = table_.Reclaim(InodeId(lock.inode()), lock.flock(), owner, *span);
  if (!taken) Lose(session, lock, taken.error());
}

void LockOps::Lose(SessionId id, const pb::LockOwnerState& lock, const Error& why) {
  LogWarning("session {:x} has lost a lock on inode {}: {}", id.value, lock.inode(), ToString(why));
  // Unlock the whole range. The client forgets the lost lock, and would never release a part of it that was left.
  if (const Result<LockRange> span = SpanOf(lock.range()))
    table_.Unlock(InodeId(lock.inode()), lock.flock(), {id, lock.owner()}, *span);
  if (Session* session = sessions_.Find(id)) session->lost_locks.push_back(lock);
  Forfeit(id);  // the client may never hear of this loss, and would claim the lock again
}

Task<void> LockOps::ReclaimPermitted(SessionId session, std::vector<pb::LockOwnerState> locks) {
  for (const pb::LockOwnerState& lock : locks) {
    auto check = [&](View& view) { return CheckLock(sessions_, view, session, InodeId(lock.inode())); };
    Result<TxnId> checked = co_await driver_.Execute(check);
    if (!checked) {
      Lose(session, lock, checked.error());
    } else if (sessions_.Find(session)) {  // a lock of an ended session would never be released
      Reclaim(session, lock);
    }
  }
  --checking_;
  background_.Changed();
}

void LockOps::Tick() {
  // Keep cancelling lock waits during a shutdown, since a request may start to wait after Stop was called.
  if (background_.stopping()) return table_.CancelAll();
  absent_.Expire(Now());
}

void LockOps::Interrupt() {
  table_.CancelAll();
  background_.Interrupt();
}

}  // namespace shoal::meta
