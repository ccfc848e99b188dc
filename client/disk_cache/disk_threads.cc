#include "client/disk_cache/disk_threads.h"

#include <pthread.h>

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <system_error>

#include "common/base/log.h"

namespace shoal::client {

struct DiskThreads::Queue {
  std::mutex mutex;
  std::condition_variable more;
  std::deque<Job> jobs;
  size_t busy = 0;
  DiskThreads* owner = nullptr;  // null: stopped. Changed only on the loop
};

DiskThreads::DiskThreads(EventLoop& loop, size_t most_threads)
    : loop_(loop), most_threads_(most_threads), queue_(std::make_shared<Queue>()), progress_(loop) {
  queue_->owner = this;
}

void DiskThreads::Add(Job job) {
  if (!queue_->owner) return;
  if (added_++ == ended_) moved_ = Now();
  {
    const std::lock_guard lock(queue_->mutex);
    queue_->jobs.push_back(std::move(job));
  }
  queue_->more.notify_one();
  if (threads_.size() >= std::min<uint64_t>(most_threads_, added_ - ended_)) return;
  try {
    threads_.emplace_back(Serve, queue_);
  } catch (const std::system_error& error) {
    LogDebug("no thread for the cache's disk: {}", error.what());
  }
}

void DiskThreads::Serve(const std::shared_ptr<Queue>& queue) {
  pthread_setname_np(pthread_self(), "cache-disk");
  std::unique_lock lock(queue->mutex);
  for (;;) {
    queue->more.wait(lock, [&] { return !queue->owner || !queue->jobs.empty(); });
    if (!queue->owner) return;
    Job job = std::move(queue->jobs.front());
    queue->jobs.pop_front();
    ++queue->busy;
    lock.unlock();
    Callback done = job();
    job = nullptr;
    lock.lock();
    --queue->busy;
    if (!queue->owner) return;
    queue->owner->loop_.Post([queue, done = std::move(done)]() mutable {
      DiskThreads* owner = queue->owner;
      if (!owner) return;
      ++owner->ended_;
      owner->moved_ = Now();
      owner->progress_.WakeAll();
      done();
    });
  }
}

Task<bool> DiskThreads::Drain(Duration patience, Duration longest) {
  const auto end = Now() + longest;
  for (const uint64_t last = added_; ended_ < last;) {
    const Duration left = std::min<Duration>(patience - Silence(), end - Now());
    if (left <= 0s || !queue_->owner) co_return false;
    const auto alarm = loop_.RunAfter(left, [this] { progress_.WakeAll(); });
    co_await progress_.Wait();
  }
  co_return true;
}

void DiskThreads::Stop() {
  std::unique_lock lock(queue_->mutex);
  queue_->owner = nullptr;
  queue_->jobs.clear();
  const bool idle = queue_->busy == 0;
  lock.unlock();
  queue_->more.notify_all();
  for (std::thread& thread : threads_) idle ? thread.join() : thread.detach();
  threads_.clear();
  progress_.WakeAll();
}

}  // namespace shoal::client
