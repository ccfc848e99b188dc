#include "metaserver/sessions/lock_set.h"

#include <algorithm>
#include <bit>

namespace shoal {
namespace {
// A lock's shelf (size class) is the log2 of its length, plus this offset if the lock is shared.
constexpr int kFirstSharedShelf = 64;
}  // namespace

LockSet::Place LockSet::PlaceOf(LockOwner owner, const LockRange& span) {
  const auto bits = static_cast<int>(std::bit_width(span.end - span.start));
  return {bits + (span.exclusive ? 0 : kFirstSharedShelf), span.start, owner};
}

void LockSet::Add(LockOwner owner, const LockRange& span) {
  by_owner_.emplace(std::pair(owner, span.start), span);
  by_place_.emplace(PlaceOf(owner, span), span);
}

LockSet::ByOwner::iterator LockSet::Remove(ByOwner::iterator lock) {
  by_place_.erase(PlaceOf(lock->first.first, lock->second));
  return by_owner_.erase(lock);
}

bool LockSet::Carve(LockOwner owner, uint64_t start, uint64_t end) {
  auto it = by_owner_.lower_bound({owner, start});
  if (it != by_owner_.begin() && std::prev(it)->first.first == owner && std::prev(it)->second.end >= start) --it;
  bool exclusive = false;
  while (it != by_owner_.end() && it->first.first == owner && it->second.start <= end) {
    const LockRange held = it->second;
    exclusive |= held.exclusive;
    it = Remove(it);
    if (const auto before = held.PartBefore({start, end})) Add(owner, *before);
    if (const auto behind = held.PartBehind({start, end})) Add(owner, *behind);
  }
  return exclusive;
}

bool LockSet::Take(LockOwner owner, LockRange span) {
  const bool weakened = Carve(owner, span.start, span.end) && !span.exclusive;
  auto is_alike = [&](ByOwner::iterator it) {
    return it->first.first == owner && it->second.exclusive == span.exclusive;
  };
  auto next = by_owner_.lower_bound({owner, span.start});
  if (next != by_owner_.end() && is_alike(next) && next->second.start == span.end + 1) {
    span.end = next->second.end;
    next = Remove(next);
  }
  if (next != by_owner_.begin() && is_alike(std::prev(next)) && std::prev(next)->second.end + 1 == span.start) {
    span.start = std::prev(next)->second.start;
    Remove(std::prev(next));
  }
  Add(owner, span);
  return weakened;
}

bool LockSet::Drop(SessionId session) {
  const size_t before = by_owner_.size();
  auto it = by_owner_.lower_bound({{session, 0}, 0});
  while (it != by_owner_.end() && it->first.first.session == session) it = Remove(it);
  return by_owner_.size() != before;
}

void LockSet::VisitBlockers(LockOwner owner, const LockRange& span, FunctionRef<bool(const HeldLock&)> visit) const {
  for (auto it = by_place_.begin(); it != by_place_.end();) {
    const int shelf = it->first.shelf;
    if (shelf >= kFirstSharedShelf && !span.exclusive) return;
    const uint64_t reach = (uint64_t{1} << (shelf % kFirstSharedShelf)) - 1;
    it = by_place_.lower_bound({shelf, span.start - std::min(span.start, reach), {}});
    for (; it != by_place_.end() && it->first.shelf == shelf && it->first.start <= span.end; ++it) {
      const HeldLock held{it->first.owner, it->second};
      if (held.Blocks(owner, span) && !visit(held)) return;
    }
    it = by_place_.lower_bound({shelf + 1, 0, {}});
  }
}

bool LockSet::HasAnyOf(SessionId session) const {
  const auto first = by_owner_.lower_bound({{session, 0}, 0});
  return first != by_owner_.end() && first->first.first.session == session;
}

bool LockSet::AreAllOf(SessionId session) const {
  return by_owner_.empty() ||
         (by_owner_.begin()->first.first.session == session && by_owner_.rbegin()->first.first.session == session);
}

}  // namespace shoal
