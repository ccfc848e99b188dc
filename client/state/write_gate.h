// WriteGate: holds back the client's writes while a snapshot is taken.
#pragma once

#include "common/base/event_loop.h"

namespace shoal::client {

// The current phase of pausing writes for a snapshot. WritePause (client/ops/write_pause.h) sets it, and the code that
// writes checks it. The gate is also closed while this process takes over a mount. Owner: Core; used on the engine's
// event loop.
class WriteGate {
 public:
  enum class Phase {
    kOpen,
    kDraining,  // no buffering: a write returns only when the chunkservers have it
    kClosing,   // new writes wait, and no change is reported as done before the metaserver has answered
    kClosed,    // no write is sent to chunkservers; those that the snapshot must include are committed
  };

  explicit WriteGate(EventLoop& loop) : changed_(loop) {}

  bool buffers() const { return phase_ == Phase::kOpen; }
  bool admits() const { return phase_ <= Phase::kDraining; }
  bool sends() const { return phase_ != Phase::kClosed; }
  // Returns a counter that rises each time writes resume after a snapshot. A permission to write a chunk that was
  // requested under an earlier value must not be used, since the chunk may now belong to the snapshot.
  uint64_t grant_epoch() const { return grant_epoch_; }

  void Set(Phase phase) {
    if (phase_ == Phase::kClosed) ++grant_epoch_;
    phase_ = phase;
    changed_.WakeAll();
  }
  auto WaitForChange() { return changed_.Wait(); }

 private:
  Phase phase_ = Phase::kOpen;
  uint64_t grant_epoch_ = 0;
  WaitList changed_;
};

}  // namespace shoal::client
