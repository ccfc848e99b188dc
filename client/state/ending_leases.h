// EndingLeases: the leases that the client is giving up, or has lost and still claims.
#pragma once

#include <unordered_map>
#include <utility>
#include <vector>

#include "client/state/lease_state.h"
#include "common/base/ids.h"
#include "common/cluster/lease_mode.h"

namespace shoal::client {

// Has one entry for each such lease, in a state from kAsked to kLostButClaimed. The client claims all of them from a
// metaserver's successor, so that other clients wait for what was written or cached under them. A lost exclusive lease
// is claimed until it is recalled, and a lost shared one until the kernel's caches are dropped.
//
// Owner: Core; LeaseKeeper causes the events. On the engine's loop. No errors: an impossible event fails a CHECK.
class EndingLeases {
 public:
  // kLost if the inode has no entry.
  LeaseState StateOf(InodeId inode) const {
    const auto found = entries_.find(inode);
    return found == entries_.end() ? LeaseState::kLost : found->second.state;
  }
  bool Permit(InodeId inode, LeaseUse use) const { return Permits(StateOf(inode), use); }
  // Whether the client has yet to answer a recall of the inode. The next recall must wait for that.
  bool IsInRecall(InodeId inode) const { return !Next(StateOf(inode), LeaseEvent::kRecall); }
  // The inodes and modes to name when the session is resumed.
  std::vector<std::pair<InodeId, LeaseMode>> Claims() const;

  // ---- a recall ----
  // `held`: the mode in the LeaseBook. `outdated`: the kernel may cache the inode under a lost lease.
  void Recall(InodeId inode, LeaseMode held, bool outdated);
  // The recall will drop what the kernel caches under a lost lease, and so takes over that lease's claim.
  void RecallOutdated(InodeId inode);
  // For the events from kWriteBack to kAnswer.
  void Advance(InodeId inode, LeaseEvent event);

  // ---- a loss ----
  // The client has stopped trusting a lease of this mode, because the metaserver is silent.
  void Lose(InodeId inode, LeaseMode mode);
  // The kernel caches nothing under a lost lease of the inode any more.
  void Dropped(InodeId inode);
  // The metaserver counts none of the lost leases.
  void VoidLost();

 private:
  struct Entry {
    LeaseState state = LeaseState::kLost;
    LeaseMode recalled = LeaseMode::kNone;  // claimed until the recall is answered
    LeaseMode lost = LeaseMode::kNone;      // claimed beyond that
  };
  // Returns whether the entry is to be erased.
  static bool Apply(Entry& entry, LeaseEvent event);

  std::unordered_map<InodeId, Entry> entries_;
};

}  // namespace shoal::client
