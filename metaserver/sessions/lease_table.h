// LeaseTable: records which session holds which lease on which inode.
#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "common/base/ids.h"
#include "common/cluster/lease_mode.h"

namespace shoal::meta {

// One session's lease (right to cache) on an inode.
struct LeaseHolder {
  SessionId session;
  LeaseMode mode = LeaseMode::kNone;
  uint64_t suspended_for = 0;  // if not 0, the lease is suspended for the change with this id (Leases::MarkOf)
  // If not 0, the lease is suspended because another client appends. The holder keeps only the pages below this offset.
  uint64_t keeps_below = 0;
};

// The in-memory table of leases. Nearly every inode has one holder, but a few have one per client. Those get an index,
// so that finding one holder stays fast. Owner: Leases; namespace thread.
class LeaseTable {
 public:
  // Returns the holders of the inode's leases, in no order. The result is valid until the next call on this table.
  const std::vector<LeaseHolder>& Holders(InodeId inode);
  // Returns all holders of the inode if one of them may be exclusive, and otherwise an empty list.
  const std::vector<LeaseHolder>& HoldersIfExclusive(InodeId inode);
  LeaseMode Held(SessionId session, InodeId inode) const;
  bool HasOtherHolder(SessionId session, InodeId inode);
  // Sets the session's lease on the inode, and ends any suspension of it. kNone removes the lease.
  void Set(SessionId session, InodeId inode, LeaseMode mode);
  // Marks the session's lease as suspended, so that its client may cache nothing new. Does nothing unless the lease is
  // shared.
  void Suspend(SessionId session, InodeId inode, uint64_t mark, uint64_t keeps_below = 0);
  uint64_t SuspendedFor(SessionId session, InodeId inode) const { return Of(session, inode).suspended_for; }
  uint64_t KeepsBelow(SessionId session, InodeId inode) const { return Of(session, inode).keeps_below; }
  // Drops all leases of a session that has ended. Its entries in the inodes' lists of holders are removed lazily.
  void DropSession(SessionId session) { sessions_.erase(session); }
  void DropInode(InodeId inode);
  size_t inodes() const { return inodes_.size(); }
  size_t CountOf(SessionId session) const;
  size_t sessions() const { return sessions_.size(); }  // returns how many sessions hold any lease
  const std::unordered_set<InodeId>& ExclusiveOf(SessionId session) const;
  // Returns about `count` leased inodes, continuing where the last call stopped. May return fewer, since it examines a
  // limited number of hash buckets.
  std::vector<InodeId> Sample(size_t count);
  // Returns how many holders have been examined so far, as a measure of work.
  uint64_t steps() const { return steps_; }

 private:
  // For an inode with many holders: each session's position in the list, and how many hold exclusive leases.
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
  size_t PlaceOf(SessionId session, const OfInode& entry) const;  // returns holders.size() if the session is absent
  void Append(OfInode& entry, SessionId session);
  void SetMode(InodeId inode, OfInode& entry, size_t place, LeaseMode mode);
  void Remove(InodeId inode, OfInode& entry, size_t place);
  void RemoveEnded(InodeId inode, OfInode& entry);

  std::unordered_map<InodeId, OfInode> inodes_;
  std::unordered_map<SessionId, OfSession> sessions_;  // only the sessions that hold at least one lease
  size_t next_bucket_ = 0;
  mutable uint64_t steps_ = 0;
};

}  // namespace shoal::meta
