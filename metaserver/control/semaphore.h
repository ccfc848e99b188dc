// Semaphore: keeps the work for a thousand chunkservers from running all at once.
#pragma once

#include <algorithm>
#include <deque>

#include "common/base/event_loop.h"
#include "metaserver/db/options.h"

namespace shoal::meta {

// Admits so many coroutines at a time, in the order of their arrival. On one loop; it outlives those who wait.
class Semaphore {
 public:
  Semaphore(EventLoop& loop, size_t count) : loop_(loop), free_(count) {}

  Task<void> Acquire() {
    if (free_ > 0) {
      --free_;
      co_return;
    }
    OneShot<bool> admitted(loop_);
    waiting_.push_back(&admitted);
    co_await admitted;
  }
  void Release() {
    if (waiting_.empty()) {
      ++free_;
      return;
    }
    waiting_.front()->Set(true);
    waiting_.pop_front();
  }
  bool full() const { return free_ == 0; }

  // In place of Acquire and Release: no more than `count` go on from here in one turn of the loop.
  Task<void> PassInTurn() {
    co_await Acquire();
    co_await loop_.Yield();
    Release();
  }

 private:
  EventLoop& loop_;
  size_t free_;
  std::deque<OneShot<bool>*> waiting_;
};

// How many scans the inventories may have under way, and how many the deletions. The other reader threads are left to
// cold lookups.
inline size_t BackgroundScansOf(const MetaServerOptions& options) {
  return static_cast<size_t>(std::max(options.reader_threads / 4, 1));
}

}  // namespace shoal::meta
