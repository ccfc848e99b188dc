#include "metaserver/sessions/succession.h"

#include <map>

#include "metaserver/sessions/lock_ops.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

void ReleaseUntold(Sessions& sessions, Session& session, const pb::OpenSessionRequest& request) {
  std::unordered_map<InodeId, uint32_t> surplus = session.opens;
  for (const uint64_t inode : request.open_inodes()) {
    if (const auto open = surplus.find(InodeId(inode)); open != surplus.end() && open->second > 0) --open->second;
  }
  for (const auto& [inode, count] : surplus) {
    if (count > 0) sessions.Release(session, inode, count);
  }
}

void UnlockUntold(LockTable& table, SessionId session, const pb::OpenSessionRequest& request) {
  // For each inode, lock kind and owner that holds locks: the ranges (start to end) that the request lists.
  std::map<std::tuple<InodeId, bool, LockOwner>, std::map<uint64_t, uint64_t>> holders;
  auto note = [&](const LockTable::Entry& entry) {
    if (entry.owner.session == session) holders.try_emplace({entry.inode, entry.flock, entry.owner});
    return true;
  };
  table.Visit(InodeId(), note);
  for (const pb::LockOwnerState& lock : request.locks()) {
    const auto holder = holders.find({InodeId(lock.inode()), lock.flock(), LockOwner{session, lock.owner()}});
    const LockRange range = lock.flock() ? LockRange() : LockRange{lock.range().start(), lock.range().end()};
    if (holder != holders.end() && range.IsValid()) holder->second[range.start] = range.end;
  }
  for (const auto& [key, told] : holders) {
    const auto& [inode, flock, owner] = key;
    uint64_t next = 0;
    for (const auto& [start, end] : told) {
      if (start > next) table.Unlock(inode, flock, owner, {next, start - 1});
      next = std::max(next, end + 1);
    }
    if (next <= LockRange::kEnd) table.Unlock(inode, flock, owner, {next, LockRange::kEnd});
  }
}

}  // namespace

void PassToSuccessor(Sessions& sessions, LockOps& locks, Session& session, const pb::OpenSessionRequest& request,
                     pb::OpenSessionResponse& response) {
  ReleaseUntold(sessions, session, request);
  locks.table().DropWaits(session.id);
  locks.EndKeeping(session.id);
  UnlockUntold(locks.table(), session.id, request);
  // Raising the count of write grants makes a pending snapshot ask this session to pause again. The new process has not
  // received the earlier request.
  ++session.grants;
  for (uint32_t slot = 0; slot < session.slots.size(); ++slot) {
    if (session.slots[slot].running) response.add_busy_slots(slot);
  }
}

}  // namespace shoal::meta
