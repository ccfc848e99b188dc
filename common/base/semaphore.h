// Semaphore: lets only so many coroutines go on at a time.
#pragma once

#include <cstddef>
#include <deque>

#include "common/base/event_loop.h"

namespace shoal {

// A counting semaphore for coroutines; waiters are served first come, first served. Use it only on `loop`. It must
// outlive its waiters.
class Semaphore {
 public:
  Semaphore(EventLoop& loop, size_t count) : loop_(loop), free_(count) {}

  bool TryAcquire() {
    if (free_ == 0) return false;
    --free_;
    return true;
  }
  Task<void> Acquire() {
    if (TryAcquire()) co_return;
    OneShot<bool> turn(loop_);
    waiting_.push_back(&turn);
    co_await turn;
  }
  void Release() {
    if (waiting_.empty()) {
      ++free_;
    } else {
      waiting_.front()->Set(true);
      waiting_.pop_front();
    }
  }
  bool full() const { return free_ == 0; }

 private:
  EventLoop& loop_;
  size_t free_;
  std::deque<OneShot<bool>*> waiting_;
};

}  // namespace shoal
