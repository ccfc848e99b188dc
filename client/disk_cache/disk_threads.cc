#include "client/disk_cache/disk_threads.h"

#include <algorithm>
#include <system_error>

#include "common/base/log.h"
#include "common/base/mutex.h"

namespace shoal::client {

struct DiskThreads::Shared {
  Mutex mutex;
  size_t busy SHOAL_GUARDED_BY(mutex) = 0;
  DiskThreads* owner = nullptr;  // null: stopped. Changed only on the loop
};

DiskThreads::DiskThreads(EventLoop& loop, size_t most_threads)
    : loop_(loop), most_threads_(most_threads), shared_(std::make_shared<Shared>()), progress_(loop) {
  shared_->owner = this;
}

void DiskThreads::Add(Job job) {
  if (!shared_->owner) return;
  if (added_++ == ended_) moved_ = Now();
  unstarted_.push_back(std::move(job));
  try {
    if (!threads_) threads_ = std::make_unique<WorkQueue>("cache-disk", most_threads_);
    for (Job& next : std::exchange(unstarted_, {}))
      threads_->Push([shared = shared_, next = std::move(next)]() mutable { Serve(shared, std::move(next)); });
  } catch (const std::system_error& error) {
    LogDebug("no thread for the cache's disk: {}", error.what());
  }
}

void DiskThreads::Serve(const std::shared_ptr<Shared>& shared, Job job) {
  MutexLock lock(shared->mutex);
  if (!shared->owner) return;
  ++shared->busy;
  lock.Unlock();
  Callback done = std::exchange(job, nullptr)();
  lock.Lock();
  --shared->busy;
  if (!shared->owner) return;
  shared->owner->loop_.Post([shared, done = std::move(done)]() mutable {
    DiskThreads* owner = shared->owner;
    if (!owner) return;
    ++owner->ended_;
    owner->moved_ = Now();
    owner->progress_.WakeAll();
    done();
  });
}

Task<bool> DiskThreads::Drain(Duration timeout, Duration longest) {
  const auto end = Now() + longest;
  for (const uint64_t last = added_; ended_ < last;) {
    const Duration left = std::min<Duration>(timeout - Silence(), end - Now());
    if (left <= 0s || !shared_->owner) co_return false;
    const auto alarm = loop_.RunAfter(left, [this] { progress_.WakeAll(); });
    co_await progress_.Wait();
  }
  co_return true;
}

void DiskThreads::Stop() {
  MutexLock lock(shared_->mutex);
  shared_->owner = nullptr;
  const bool idle = shared_->busy == 0;
  lock.Unlock();
  try {
    if (!idle && threads_) std::thread([stuck = threads_.release()] { delete stuck; }).detach();
  } catch (const std::system_error& error) {
    LogDebug("the threads of the cache's disk stay: {}", error.what());
  }
  threads_.reset();
  progress_.WakeAll();
}

}  // namespace shoal::client
