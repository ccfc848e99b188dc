// RecallSync: syncs a file's data before another client may overwrite it.
#pragma once

#include <unordered_set>

#include "client/sync/fsync.h"

namespace shoal::client {

// LossCheck can't tell bytes that another client has overwritten from bytes that were lost. So unstable writes are
// synced before the lease is given up, and then need no check. Where leases change hands many times a second, that
// would make each handover as slow as a disk; such files are synced in the background instead, once a second.
//
// Owner: EngineImpl; lives on its loop. No errors: what is not synced here is left for the next fsync.
class RecallSync {
 public:
  RecallSync(Core& core, Fsync& fsync) : core_(core), fsync_(fsync) {}

  // Called when the file is written out. Waits a few seconds at most. False: it has not waited at all.
  Task<bool> BeforeGivingUp(StatePtr state);
  void Tick();

 private:
  void Begin(const StatePtr& state);
  Task<void> Sync(StatePtr state);

  Core& core_;
  Fsync& fsync_;
  std::unordered_set<InodeId> running_, deferred_;
  Duration credit_{};  // grows with the time between recalls, and each recall uses some
  SteadyTime credited_{}, next_tick_{};
};

}  // namespace shoal::client
