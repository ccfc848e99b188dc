// RecallSync: syncs a file's data before another client may overwrite it.
#pragma once

#include <unordered_set>

#include "client/sync/fsync.h"

namespace shoal::client {

// The check for writes lost in a power cut (LossCheck) can't tell lost bytes from bytes that another client has
// overwritten. So this class syncs a file's writes before the client gives up its lease, after which they need no
// check. Where leases change hands many times a second, that would make each handover as slow as a disk; such files are
// synced in the background instead, once a second.
//
// Owner: EngineImpl; lives on its loop. No errors: what is not synced here is left for the next fsync.
class RecallSync {
 public:
  RecallSync(Core& core, Fsync& fsync) : core_(core), fsync_(fsync) {}

  // Syncs the file before this client gives up its lease on it, waiting a few seconds at most. Call it once the
  // buffered writes have been sent. Returns false if it did not wait for a sync.
  Task<bool> BeforeGivingUp(StatePtr state);
  void Tick();

 private:
  void Begin(const StatePtr& state);
  Task<void> Sync(StatePtr state);

  Core& core_;
  Fsync& fsync_;
  std::unordered_set<InodeId> running_, deferred_;
  // A token bucket that limits how often the answer to a lease recall waits for a sync. It fills as time passes.
  Duration credit_{};
  SteadyTime credited_{}, next_tick_{};
};

}  // namespace shoal::client
