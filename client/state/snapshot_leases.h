// SnapshotLeases: caching of what is in snapshots.
#pragma once

#include <sys/stat.h>

#include <deque>

#include "client/state/leases.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Nothing in a snapshot changes, so the client gives itself shared leases there, of which the metaserver never hears.
// They end soon: nobody says when a snapshot is deleted, and the next request finds out. What a kernel has cached stays
// true, and is not dropped. Owner: Core; lives on the engine's loop. No errors.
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
  // Leaves only the metaserver's leases in the book.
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
