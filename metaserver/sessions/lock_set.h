// LockSet: the locks of one kind that are held on one file.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "common/base/function_ref.h"
#include "common/base/ids.h"
#include "common/cluster/lock_range.h"

namespace shoal {

// Who holds a lock: `owner` is the client's number of a process (fcntl) or an open file (flock). A plain value.
struct LockOwner {
  SessionId session;
  uint64_t owner = 0;
  auto operator<=>(const LockOwner&) const = default;
};

// A plain value.
struct HeldLock {
  LockOwner owner;
  LockRange span;
  bool Blocks(LockOwner other, const LockRange& wanted) const { return owner != other && span.ConflictsWith(wanted); }
};

// The ranges of one owner split and merge as POSIX says. A call takes time for the locks near its range, not for all of
// the file. Owner: LockTable; namespace thread. No errors.
class LockSet {
 public:
  using ByOwner = std::map<std::pair<LockOwner, uint64_t>, LockRange>;  // and by start

  // Nobody blocks it. True: something that the owner had exclusively is shared now.
  bool Take(LockOwner owner, LockRange span);
  // Takes [start, end] away from what `owner` holds; a range may be cut in two. True: some of it was exclusive.
  bool Carve(LockOwner owner, uint64_t start, uint64_t end);
  // False: it had none.
  bool Drop(SessionId session);
  // Calls `visit` with each lock that stands against this one, until it returns false.
  void VisitBlockers(LockOwner owner, const LockRange& span, FunctionRef<bool(const HeldLock&)> visit) const;
  bool AreAllOf(SessionId session) const;
  const ByOwner& all() const { return by_owner_; }

 private:
  // Those on one shelf are of one mode and about one length, so that one knows how far before a byte they can start.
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
