// LeaseTable: which session holds which lease.
#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "common/base/ids.h"
#include "common/cluster/lease_mode.h"

namespace shoal::meta {

// One session's lease on an inode. A plain value.
struct LeaseHolder {
  SessionId session;
  LeaseMode mode = LeaseMode::kNone;
  uint64_t suspended_for = 0;  // see Leases::MarkOf; 0: it is not suspended
  uint64_t keeps_below = 0;    // not 0: it is suspended for appends, and its holder caches nothing from this offset on
};

// Plain bookkeeping, in memory. Nearly every inode has one holder, but a few have one for each client: only Holders and
// DropInode take longer for those. Owner: Leases; namespace thread. No errors.
class LeaseTable {
 public:
  // The holders of an inode's leases, in no order; empty: none. Good until the next call.
  const std::vector<LeaseHolder>& Holders(InodeId inode);
  // The same if one of them may be exclusive, else empty.
  const std::vector<LeaseHolder>& HoldersIfExclusive(InodeId inode);
  LeaseMode Held(SessionId session, InodeId inode) const;
  bool HasOtherHolder(SessionId session, InodeId inode);
  // Sets what the session holds; kNone takes it away. That ends a suspension.
  void Set(SessionId session, InodeId inode, LeaseMode mode);
  // Only a shared lease can be suspended.
  void Suspend(SessionId session, InodeId inode, uint64_t mark, uint64_t keeps_below = 0);
  uint64_t SuspendedFor(SessionId session, InodeId inode) const { return Of(session, inode).suspended_for; }
  uint64_t KeepsBelow(SessionId session, InodeId inode) const { return Of(session, inode).keeps_below; }
  // All of a session: it has ended. Its entries among the holders of inodes go when they are come across.
  void DropSession(SessionId session) { sessions_.erase(session); }
  void DropInode(InodeId inode);
  size_t inodes() const { return inodes_.size(); }
  size_t CountOf(SessionId session) const;
  size_t sessions() const { return sessions_.size(); }  // that hold any
  const std::unordered_set<InodeId>& ExclusiveOf(SessionId session) const;
  // Some inodes with leases, other ones each time, as far as they can be found by looking at a few places.
  std::vector<InodeId> Sample(size_t count);
  // How many holders were looked at so far.
  uint64_t steps() const { return steps_; }

 private:
  // Of an inode with many holders.
  struct Index {
    std::unordered_map<SessionId, size_t> places;
    size_t exclusive = 0;
  };
  struct OfInode {
    std::vector<LeaseHolder> holders;
    std::unique_ptr<Index> index;
  };
  struct OfSession {
    size_t count = 0;
    std::unordered_set<InodeId> exclusive;
  };
  LeaseHolder Of(SessionId session, InodeId inode) const;
  size_t PlaceOf(SessionId session, const OfInode& entry) const;  // the end: it is not there
  void Append(OfInode& entry, SessionId session);
  void SetMode(InodeId inode, OfInode& entry, size_t place, LeaseMode mode);
  void Remove(InodeId inode, OfInode& entry, size_t place);
  void RemoveEnded(InodeId inode, OfInode& entry);

  std::unordered_map<InodeId, OfInode> inodes_;
  std::unordered_map<SessionId, OfSession> sessions_;  // no count is 0; who is not here holds nothing
  size_t next_bucket_ = 0;
  mutable uint64_t steps_ = 0;
};

}  // namespace shoal::meta
