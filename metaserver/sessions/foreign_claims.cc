#include "metaserver/sessions/foreign_claims.h"

#include <set>

#include "metaserver/namespace/key_root.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/lock_ops.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

Status DropOpenAndLease(const ClaimTables& tables, View& view, const pb::Caller& caller, InodeId id) {
  const SessionId session(caller.session());
  TRY_ASSIGN(const bool within, IsInRoot(view, caller, id));
  if (within) return {};
  if (tables.leases.Held(session, id) != LeaseMode::kNone) {
    TRY(tables.leases.Change(view, SessionId(), id));
  }
  view.OnApplied([sessions = &tables.sessions, session, id](TxnId) { sessions->Disown(session, id); });
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};  // keep the open: the client's asynchronous create may not have arrived yet
  view.OnApplied([sessions = &tables.sessions, session, id](TxnId) {
    if (Session* opener = sessions->Find(session)) sessions->Release(*opener, id, UINT32_MAX);
  });
  return {};
}

Status DropLock(LockTable* locks, View& view, const pb::Caller& caller, const pb::LockOwnerState& lock) {
  const InodeId id(lock.inode());
  TRY_ASSIGN(const bool within, IsInRoot(view, caller, id));
  if (within) return {};
  const LockOwner owner{SessionId(caller.session()), lock.owner()};
  view.OnApplied([=, flock = lock.flock()](TxnId) { locks->Unlock(id, flock, owner, LockRange()); });
  return {};
}

}  // namespace

Task<void> DropForeignClaims(ClaimTables tables, SessionId id, pb::OpenSessionRequest claims) {
  const Session* session = tables.sessions.Find(id);
  if (!session) co_return;
  pb::Caller caller;
  caller.set_session(id.value);
  caller.set_root(session->rights->root());
  caller.set_mounted_root(session->rights->mounted_root());
  std::set<uint64_t> inodes(claims.open_inodes().begin(), claims.open_inodes().end());
  inodes.insert(claims.known().begin(), claims.known().end());
  inodes.insert(claims.shared().begin(), claims.shared().end());
  inodes.insert(claims.exclusive().begin(), claims.exclusive().end());
  co_await tables.hand_in.WaitUntilOver();
  if (claims.locks_size() > 0) co_await tables.locks.AwaitChecks();
  auto is_over = [&] { return tables.driver.stopping() || !tables.sessions.Find(id); };
  // Errors are ignored: if an inode's record can't be read, the claim stays, as nobody can use that file anyway.
  for (const pb::LockOwnerState& lock : claims.locks()) {
    if (is_over()) co_return;
    auto drop = [&](View& view) { return DropLock(&tables.locks.table(), view, caller, lock); };
    (void)co_await tables.driver.Execute(drop);
    co_await tables.driver.loop().Yield();
  }
  for (const uint64_t inode : inodes) {
    if (is_over()) co_return;
    auto drop = [&](View& view) { return DropOpenAndLease(tables, view, caller, InodeId(inode)); };
    (void)co_await tables.driver.Execute(drop);
    co_await tables.driver.loop().Yield();
  }
}

}  // namespace shoal::meta
