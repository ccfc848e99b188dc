// SyncBarrier: lets a batch of the metaserver's orders, such as copies of small replicas, share disk syncs.
#pragma once

#include <memory>

#include "common/base/event_loop.h"

namespace shoal {

// Lets a batch of the metaserver's orders share syncs. An order that has written to a pack file waits here until all
// other orders wait too or have ended, so that one sync per pack covers them all (Pack::Sync). Each order still calls
// sync itself, so the wait can safely end early when others are slow. Use on one loop; it must outlive the orders.
class SyncBarrier {
 public:
  SyncBarrier(EventLoop& loop, size_t orders) : loop_(loop), running_(orders), released_(loop) {}

  // Waits for the batch's other orders. Returns at once if `barrier` is null, as it is for an order outside a batch.
  static Task<void> Wait(SyncBarrier* barrier);
  // Records that an order has ended, so that the others no longer wait for it.
  void Leave();
  size_t running() const { return running_; }

 private:
  void Release();
  void WatchStragglers(int looks_left);

  EventLoop& loop_;
  size_t running_;
  size_t waiting_ = 0;
  WaitList released_;
  std::unique_ptr<EventLoop::Timer> timer_;  // set while any order waits
};

}  // namespace shoal
