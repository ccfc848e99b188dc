// LeaseTable: which session holds which lease.
#pragma once

#include <cstdint>
#include <unordered_map>
#include <vector>

#include "common/base/ids.h"
#include "common/cluster/lease_mode.h"

namespace shoal::meta {

// One session's lease on an inode. A plain value.
struct LeaseHolder {
  SessionId session;
  LeaseMode mode = LeaseMode::kNone;
};

// Plain bookkeeping, in memory: nearly every inode has one holder. Owner: Leases; namespace thread. No errors.
class LeaseTable {
 public:
  // The holders of an inode's leases; empty: none. Good until the next call.
  const std::vector<LeaseHolder>& Holders(InodeId inode);
  LeaseMode Held(SessionId session, InodeId inode);
  // Sets what the session holds; kNone takes it away.
  void Set(SessionId session, InodeId inode, LeaseMode mode);
  // All of a session: it has ended. At once, however many there are: what is left of them goes when it is come across.
  void DropSession(SessionId session) { counts_.erase(session); }
  void DropInode(InodeId inode);
  size_t inodes() const { return inodes_.size(); }
  size_t CountOf(SessionId session) const;
  size_t sessions() const { return counts_.size(); }  // that hold any
  // Looks through the whole table.
  std::vector<InodeId> ExclusiveOf(SessionId session) const;
  // Some inodes with leases, other ones each time, as far as they can be found by looking at a few places.
  std::vector<InodeId> Sample(size_t count);

 private:
  void Uncount(SessionId session);
  std::unordered_map<InodeId, std::vector<LeaseHolder>> inodes_;
  std::unordered_map<SessionId, size_t> counts_;  // none is 0; who is not here holds nothing
  size_t next_bucket_ = 0;
};

}  // namespace shoal::meta
