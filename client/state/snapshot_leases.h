// SnapshotLeases: lets the client cache inodes that are inside snapshots.
#pragma once

#include <sys/stat.h>

#include <deque>

#include "client/state/leases.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Grants this client shared leases on inodes inside snapshots, without telling the metaserver, since those inodes never
// change. The leases expire after two seconds, because a client learns that a snapshot was deleted only by sending a
// request. Expiry does not invalidate the kernel's caches, whose contents remain correct. Owner: Core; used on the
// engine's event loop.
class SnapshotLeases {
 public:
  explicit SnapshotLeases(LeaseBook& book) : book_(book) {}

  void Take(const Attr& attr, SteadyTime now) {
    if (book_.ModeOf(attr.inode) == LeaseMode::kNone) {
      if (terms_.size() >= kMax) EndOldest();
      terms_.push_back({attr.inode, now + kTerm});
    }
    book_.Take(attr.inode, LeaseMode::kShared, S_ISDIR(attr.mode), book_.Now());
    book_.Learn(attr, book_.Now());
  }
  void Expire(SteadyTime now) {
    while (!terms_.empty() && terms_.front().end <= now) EndOldest();
  }
  // Ends all self-granted snapshot leases, so that the LeaseBook holds only leases from the metaserver.
  void EndAll() { Expire(SteadyTime::max()); }

 private:
  static constexpr Duration kTerm = std::chrono::seconds(2);
  static constexpr size_t kMax = 50'000;
  struct Term {
    InodeId inode;
    SteadyTime end;
  };

  void EndOldest() {
    book_.Forget(terms_.front().inode);
    terms_.pop_front();
  }

  LeaseBook& book_;
  std::deque<Term> terms_;  // the oldest first
};

}  // namespace shoal::client
