// LockSet: the locks of one kind (fcntl or flock) that are held on one file.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "common/base/function_ref.h"
#include "common/base/ids.h"
#include "common/cluster/lock_range.h"

namespace shoal {

// The holder of a lock. `owner` is the client's number for a process (fcntl) or an open file (flock).
struct LockOwner {
  SessionId session;
  uint64_t owner = 0;
  auto operator<=>(const LockOwner&) const = default;
};

// A locked byte range and its holder.
struct HeldLock {
  LockOwner owner;
  LockRange span;
  bool Blocks(LockOwner other, const LockRange& wanted) const { return owner != other && span.ConflictsWith(wanted); }
};

// The byte-range locks on one file. The ranges of one owner split and merge as POSIX says. A call's cost depends on the
// locks near its range, not on all locks of the file. Owner: LockTable; namespace thread. No errors.
class LockSet {
 public:
  using ByOwner = std::map<std::pair<LockOwner, uint64_t>, LockRange>;  // keyed by owner and start offset

  // Gives `owner` the lock. Requires that no other lock conflicts. Returns true if it downgraded an exclusive range to
  // shared.
  bool Take(LockOwner owner, LockRange span);
  // Unlocks [start, end] for `owner`, which may split a range in two. Returns true if some of it was locked
  // exclusively.
  bool Carve(LockOwner owner, uint64_t start, uint64_t end);
  // Removes all locks of `session`. Returns false if it had none.
  bool Drop(SessionId session);
  // Calls `visit` with each lock of another owner that conflicts with `span`, until `visit` returns false.
  void VisitBlockers(LockOwner owner, const LockRange& span, FunctionRef<bool(const HeldLock&)> visit) const;
  bool HasAnyOf(SessionId session) const;
  bool AreAllOf(SessionId session) const;
  const ByOwner& all() const { return by_owner_; }

 private:
  // The key of a lock in by_place_. `shelf` is a size class: it groups locks with the same mode and the same log2 of
  // their length. Within a class, a search knows how far before an offset an overlapping lock can start.
  struct Place {
    int shelf = 0;
    uint64_t start = 0;
    LockOwner owner;
    auto operator<=>(const Place&) const = default;
  };
  static Place PlaceOf(LockOwner owner, const LockRange& span);
  void Add(LockOwner owner, const LockRange& span);
  ByOwner::iterator Remove(ByOwner::iterator lock);

  ByOwner by_owner_;
  std::map<Place, LockRange> by_place_;
};

}  // namespace shoal
