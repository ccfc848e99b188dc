// LockWaits: the FUSE requests that wait for a file lock. A worker that hands the mount over leaves them to the next
// one.
#pragma once

#include <unordered_set>

#include "client/engine.h"

namespace shoal::fuse {

// Tracks the FUSE requests that wait for a file lock, so that they can be suspended while a new worker process takes
// the mount over. Owner: MountFs; runs on the mount's event loop. Reports no errors.
class LockWaits {
 public:
  LockWaits(EventLoop& loop, client::Engine& engine) : engine_(engine), resumed_(loop) {}

  uint64_t Begin() { return *ids_.insert(++last_id_).first; }  // returns a new wait id to pass to the engine
  void End(uint64_t id) { ids_.erase(id); }
  bool Has(uint64_t id) const { return ids_.contains(id); }  // false if the wait has ended or was suspended

  // Cancels all lock waits in the engine. The handlers of their requests then call Park, which blocks until Resume.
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
