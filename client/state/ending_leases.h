// EndingLeases: the leases that the client is giving up, or has lost and still claims.
#pragma once

#include <unordered_map>
#include <utility>
#include <vector>

#include "client/state/lease_state.h"
#include "common/base/ids.h"
#include "common/cluster/lease_mode.h"

namespace shoal::client {

// Tracks each lease that is being recalled, or that the client has stopped trusting (states kAsked to kLostButClaimed).
// When the client resumes its session with a new or restarted metaserver, it claims these leases: it lists them as
// still held, so that other clients wait for what was written or cached under them. While the session lasts, a lost
// exclusive lease is claimed until it is recalled, and a lost shared one until the kernel's caches are invalidated.
//
// Owner: Core; runs on the engine's event loop. An impossible event fails a CHECK.
class EndingLeases {
 public:
  // Returns the state of the inode's lease, or kLost if the inode has no entry here.
  LeaseState StateOf(InodeId inode) const {
    const auto found = entries_.find(inode);
    return found == entries_.end() ? LeaseState::kLost : found->second.state;
  }
  bool Permit(InodeId inode, LeaseUse use) const { return Permits(StateOf(inode), use); }
  // Returns whether the client has yet to answer a recall of the inode's lease. A second recall must wait for that.
  bool IsInRecall(InodeId inode) const { return !Next(StateOf(inode), LeaseEvent::kRecall); }
  // Returns the recalled or lost leases that the client must still list as held when it resumes its session.
  std::vector<std::pair<InodeId, LeaseMode>> Claims() const;

  // ---- a recall ----
  // Records that the metaserver has recalled the inode's lease, which the client had in mode `held`. `outdated` says
  // that the kernel may still cache the inode under an earlier, lost lease.
  void Recall(InodeId inode, LeaseMode held, bool outdated);
  // Records that the current recall will also invalidate what the kernel caches under an earlier, lost lease of the
  // inode. If the client reconnects before it has answered the recall, it still lists that lease as held.
  void RecallOutdated(InodeId inode);
  // Records the progress of a recall of the inode's lease. `event` is kWriteBack, kStopReads, kResumeReads,
  // kWrittenBack or kAnswer.
  void Advance(InodeId inode, LeaseEvent event);

  // ---- a loss ----
  // Records that the client has stopped trusting its lease of this `mode`, usually because the metaserver is silent.
  void Lose(InodeId inode, LeaseMode mode);
  // Records that the kernel no longer caches anything under a lost lease of the inode. If that lease was shared, the
  // client will no longer list it as held when it reconnects.
  void Dropped(InodeId inode);
  // Forgets all lost leases, so that the client won't list them as held when it reconnects. Call it when it is certain
  // that the metaserver no longer honours them.
  void VoidLost();

 private:
  struct Entry {
    LeaseState state = LeaseState::kLost;
    // Mode of the lease being recalled. If the client reconnects before it has answered the recall, it tells the
    // metaserver that it still holds the lease in this mode.
    LeaseMode recalled = LeaseMode::kNone;
    // Mode of a lease that the client has stopped trusting. When it reconnects, it tells the metaserver that it still
    // holds the lease in this mode.
    LeaseMode lost = LeaseMode::kNone;
  };
  // Applies `event` to `entry`. Returns whether the lease has fully ended, so that the entry should be erased.
  static bool Apply(Entry& entry, LeaseEvent event);

  std::unordered_map<InodeId, Entry> entries_;
};

}  // namespace shoal::client
