#include "metaserver/sessions/lock_table.h"

#include <utility>
#include <vector>

namespace shoal {
namespace {

// A flock covers the whole file.
LockRange Covered(bool flock, LockRange span) {
  if (flock) span.start = 0, span.end = LockRange::kEnd;
  return span;
}

std::optional<HeldLock> AnyBlocker(const LockSet& locks, LockOwner owner, const LockRange& span) {
  std::optional<HeldLock> found;
  auto take = [&](const HeldLock& held) {
    found = held;
    return false;
  };
  locks.VisitBlockers(owner, span, take);
  return found;
}

}  // namespace

// ---- locks ----

std::optional<LockRange> LockTable::Test(InodeId inode, bool flock, LockOwner owner, const LockRange& span) const {
  std::optional<LockRange> first;
  auto compare = [&](const HeldLock& held) {
    if (!first || held.span.start < first->start) first = held.span;
    return true;
  };
  if (const auto file = files_.find(inode); file != files_.end())
    file->second.Of(flock).VisitBlockers(owner, span, compare);
  return first;
}

Status LockTable::Lock(InodeId inode, bool flock, LockOwner owner, const LockRange& span) {
  lockers_.insert(owner.session);
  LockSet& locks = files_[inode].Of(flock);
  const auto old = locks.all().find({owner, 0});
  // Converting a flock between shared and exclusive releases the old lock first, as Linux does.
  bool freed = flock && old != locks.all().end() && old->second.exclusive != span.exclusive;
  if (freed) locks.Carve(owner, 0, LockRange::kEnd);
  const bool blocked = AnyBlocker(locks, owner, span).has_value();
  if (!blocked) freed |= locks.Take(owner, Covered(flock, span));
  if (freed) Serve(inode);
  if (blocked) return Fail(ErrorCode::kWouldBlock, "the range is locked by another owner");
  return {};
}

void LockTable::Unlock(InodeId inode, bool flock, LockOwner owner, const LockRange& span) {
  const auto file = files_.find(inode);
  if (file == files_.end()) return;
  const LockRange covered = Covered(flock, span);
  file->second.Of(flock).Carve(owner, covered.start, covered.end);
  Serve(inode);
}

Status LockTable::Reclaim(InodeId inode, bool flock, LockOwner owner, const LockRange& span) {
  lockers_.insert(owner.session);
  LockSet& locks = files_[inode].Of(flock);
  if (AnyBlocker(locks, owner, span)) return Fail(ErrorCode::kExists, "another session has taken the lock meanwhile");
  if (locks.Take(owner, Covered(flock, span))) Serve(inode);
  return {};
}

void LockTable::ReleaseSession(SessionId session) {
  DropWaits(session);
  for (const InodeId inode : FilesOf(session)) Release(inode, session);
  lockers_.erase(session);
}

void LockTable::Release(InodeId inode, SessionId session) {
  const auto file = files_.find(inode);
  if (file == files_.end()) return;
  file->second.ranges.Drop(session);
  file->second.flocks.Drop(session);
  Serve(inode);
}

std::vector<InodeId> LockTable::FilesOf(SessionId session) const {
  std::vector<InodeId> locked;
  if (!lockers_.contains(session)) return locked;
  for (const auto& [inode, file] : files_) {
    if (file.ranges.HasAnyOf(session) || file.flocks.HasAnyOf(session)) locked.push_back(inode);
  }
  return locked;
}

bool LockTable::IsAwaited(InodeId inode) const {
  const auto file = files_.find(inode);
  return file != files_.end() && !file->second.waits.empty();
}

bool LockTable::Blocks(SessionId holder, InodeId inode, bool flock, const LockRange& span) const {
  bool blocks = false;
  auto look = [&](const HeldLock& held) {
    blocks = held.owner.session == holder;
    return !blocks;
  };
  if (const auto file = files_.find(inode); file != files_.end())
    file->second.Of(flock).VisitBlockers(LockOwner(), span, look);
  return blocks;
}

void LockTable::Clear(InodeId inode) {
  const auto file = files_.find(inode);
  if (file == files_.end()) return;
  file->second.ranges = file->second.flocks = {};
  Serve(inode);
}

bool LockTable::IsAlone(InodeId inode, SessionId session) const {
  const auto found = files_.find(inode);
  if (found == files_.end()) return true;
  const File& file = found->second;
  return file.waits.empty() && file.ranges.AreAllOf(session) && file.flocks.AreAllOf(session);
}

size_t LockTable::held() const {
  size_t n = 0;
  for (const auto& [inode, file] : files_) n += file.ranges.all().size() + file.flocks.all().size();
  return n;
}

void LockTable::Visit(InodeId first, FunctionRef<bool(const Entry&)> visit) const {
  for (auto it = files_.lower_bound(first); it != files_.end(); ++it) {
    const auto& [inode, file] = *it;
    for (const bool flock : {true, false}) {
      for (const auto& [key, span] : file.Of(flock).all()) {
        if (!visit({inode, flock, key.first, span, false})) return;
      }
    }
    for (const auto& [number, wait] : file.waits) {
      if (!visit({inode, wait->flock, wait->owner, wait->span, true})) return;
    }
  }
}

// ---- waits ----

void LockTable::LockOrWait(InodeId inode, bool flock, LockOwner owner, const LockRange& span, uint64_t wait_id,
                           Granted granted) {
  Status now = Lock(inode, flock, owner, span);
  if (!now && !flock && WouldDeadlock(inode, owner, span))
    now = Fail(ErrorCode::kDeadlock, "waiting would deadlock with the holder of the lock");
  if (now || now.error().code != ErrorCode::kWouldBlock) {
    granted(now);
    return;
  }
  const uint64_t number = ++last_wait_;
  const auto added = waits_.emplace(number, Wait{wait_id, inode, flock, owner, span, std::move(granted)});
  files_[inode].waits.emplace(number, &added.first->second);
  waits_by_id_.emplace(owner.session, wait_id, number);
  if (!flock) waits_by_owner_.emplace(owner, number);
}

LockTable::Wait LockTable::TakeWait(uint64_t number) {
  Wait wait = std::move(waits_.extract(number).mapped());
  files_.at(wait.inode).waits.erase(number);
  waits_by_id_.erase({wait.owner.session, wait.id, number});
  waits_by_owner_.erase({wait.owner, number});
  return wait;
}

// Returns true if making `owner` wait for `span` would deadlock: a holder of a conflicting lock is itself waiting,
// directly or through other owners, for a lock that `owner` holds.
bool LockTable::WouldDeadlock(InodeId inode, LockOwner owner, const LockRange& span) const {
  std::set<LockOwner> seen;
  std::vector<LockOwner> open;
  auto add = [&](const HeldLock& held) {
    if (seen.insert(held.owner).second) open.push_back(held.owner);
    return true;
  };
  files_.at(inode).ranges.VisitBlockers(owner, span, add);
  while (!open.empty()) {
    const LockOwner next = open.back();
    open.pop_back();
    if (next == owner) return true;
    for (auto it = waits_by_owner_.lower_bound({next, 0}); it != waits_by_owner_.end() && it->first == next; ++it) {
      const Wait& wait = waits_.at(it->second);
      files_.at(wait.inode).ranges.VisitBlockers(wait.owner, wait.span, add);
    }
  }
  return false;
}

void LockTable::Serve(InodeId inode) {
  File& file = files_.at(inode);
  // The lock that blocked the previous waiter. It usually blocks the next waiter too, so it is tested first.
  std::optional<HeldLock> blocker;
  bool of_flock = false;
  for (auto it = file.waits.begin(); it != file.waits.end();) {
    const auto [number, next] = *it++;
    if (blocker && of_flock == next->flock && blocker->Blocks(next->owner, next->span)) continue;
    of_flock = next->flock;
    blocker = AnyBlocker(file.Of(of_flock), next->owner, next->span);
    if (blocker) continue;
    const Wait wait = TakeWait(number);
    if (!wait.granted({})) continue;
    lockers_.insert(wait.owner.session);
    if (file.Of(wait.flock).Take(wait.owner, Covered(wait.flock, wait.span))) it = file.waits.begin();
  }
  // Forget a file that has no locks left. Such a file has no waiters either.
  if (file.ranges.all().empty() && file.flocks.all().empty()) files_.erase(inode);
}

bool LockTable::EndWaits(SessionId session, uint64_t first_id, uint64_t last_id, const Error& why) {
  std::vector<uint64_t> numbers;
  const auto end = waits_by_id_.upper_bound({session, last_id, UINT64_MAX});
  for (auto it = waits_by_id_.lower_bound({session, first_id, 0}); it != end; ++it) numbers.push_back(std::get<2>(*it));
  for (const uint64_t number : numbers) TakeWait(number).granted(Fail(why));
  return !numbers.empty();
}

// Cancels all waits with this id. There can be several, because a client that resends a lock request waits once for
// each copy.
bool LockTable::Cancel(SessionId session, uint64_t wait_id) {
  return EndWaits(session, wait_id, wait_id, {ErrorCode::kInterrupted, "the wait for the lock was cancelled"});
}

void LockTable::DropWaits(SessionId session) {
  EndWaits(session, 0, UINT64_MAX,
           {ErrorCode::kCancelled, "the wait for the lock was cancelled, as its session ended"});
}

void LockTable::CancelAll() {
  while (!waits_.empty())
    TakeWait(waits_.begin()->first).granted(Fail(ErrorCode::kCancelled, "the metaserver is stopping"));
}

}  // namespace shoal
