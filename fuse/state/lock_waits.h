// LockWaits: the requests that wait for a lock, which a retiring worker leaves unanswered for its successor.
#pragma once

#include <unordered_set>

#include "client/engine.h"

namespace shoal::fuse {

// Owner: MountFs; on the mount's loop. No errors.
class LockWaits {
 public:
  LockWaits(EventLoop& loop, client::Engine& engine) : engine_(engine), resumed_(loop) {}

  uint64_t Begin() { return *ids_.insert(++last_id_).first; }  // a wait id for the engine
  void End(uint64_t id) { ids_.erase(id); }
  bool Has(uint64_t id) const { return ids_.contains(id); }  // false: it has ended, or was suspended

  // Cancels the waits in the engine. Their requests then Park until Resume.
  void Suspend() {
    suspended_ = true;
    for (uint64_t id : std::exchange(ids_, {})) engine_.CancelLock(id);
  }
  void Resume() {
    suspended_ = false;
    resumed_.WakeAll();
  }
  Task<void> Park(uint64_t id) {
    ++parked_;
    while (suspended_) co_await resumed_.Wait();
    --parked_;
    ids_.insert(id);
  }
  size_t parked() const { return parked_; }

 private:
  client::Engine& engine_;
  std::unordered_set<uint64_t> ids_;
  uint64_t last_id_ = 0;
  bool suspended_ = false;
  size_t parked_ = 0;
  WaitList resumed_;
};

}  // namespace shoal::fuse
