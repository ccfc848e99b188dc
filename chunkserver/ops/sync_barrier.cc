#include "chunkserver/ops/sync_barrier.h"

namespace shoal {
namespace {

constexpr Duration kBarrierLookEvery = 25ms;
constexpr int kBarrierLooks = 8;

}  // namespace

Task<void> SyncBarrier::Wait(SyncBarrier* barrier) {
  if (!barrier) co_return;
  if (++barrier->waiting_ == barrier->running_) {
    barrier->Release();
    co_return;
  }
  if (barrier->waiting_ == 1) barrier->WatchStragglers(kBarrierLooks);
  co_await barrier->released_.Wait();
}

void SyncBarrier::Leave() {
  if (--running_ == waiting_) Release();
}

void SyncBarrier::Release() {
  timer_.reset();
  waiting_ = 0;
  released_.WakeAll();
}

// Keeps a slow order (a request of the metaserver) from holding up the orders that wait to share a sync with it. Wakes
// the waiting orders after a timer interval without progress, or at the latest after `looks_left` intervals.
void SyncBarrier::WatchStragglers(int looks_left) {
  timer_ = loop_.RunAfter(kBarrierLookEvery, [this, looks_left, missing = running_ - waiting_] {
    if (running_ - waiting_ == missing || looks_left == 1) return Release();
    WatchStragglers(looks_left - 1);
  });
}

}  // namespace shoal
