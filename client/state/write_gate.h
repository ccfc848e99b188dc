// WriteGate: how far writing is held up for a snapshot.
#pragma once

#include "common/base/event_loop.h"

namespace shoal::client {

// WritePause (client/ops/write_pause.h) moves it; whatever writes looks at it. Owner: Core; lives on the engine's loop.
// No errors.
class WriteGate {
 public:
  enum class Phase {
    kOpen,
    kDraining,  // a write is answered when the chunkservers have it
    kClosing,   // new writes wait, and nothing is answered early
    kClosed,    // all is committed, and nothing goes to a chunkserver
  };

  explicit WriteGate(EventLoop& loop) : changed_(loop) {}

  bool buffers() const { return phase_ == Phase::kOpen; }
  bool admits() const { return phase_ <= Phase::kDraining; }
  bool sends() const { return phase_ != Phase::kClosed; }
  // A grant that was asked for in another epoch may be for a chunk of a snapshot, and must not be used.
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
