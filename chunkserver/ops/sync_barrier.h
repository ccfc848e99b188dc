// SyncBarrier: lets the orders of one batch share their syncs.
#pragma once

#include <memory>

#include "common/base/event_loop.h"

namespace shoal {

// An order that has written to a pack waits here before it syncs, until all the others wait too, or have ended. The
// first sync of each pack then covers them all (Pack::Sync). Nothing is durable by the barrier itself, so a wait may
// end early: it does when the others are slow. On one loop; it lives until all orders have left.
class SyncBarrier {
 public:
  SyncBarrier(EventLoop& loop, size_t orders) : loop_(loop), running_(orders), released_(loop) {}

  // Returns at once without a barrier, as for a single order.
  static Task<void> Wait(SyncBarrier* barrier);
  // An order has ended.
  void Leave();
  size_t running() const { return running_; }

 private:
  void Release();
  void WatchStragglers(int looks_left);

  EventLoop& loop_;
  size_t running_;
  size_t waiting_ = 0;
  WaitList released_;
  std::unique_ptr<EventLoop::Timer> timer_;  // while some wait
};

}  // namespace shoal
