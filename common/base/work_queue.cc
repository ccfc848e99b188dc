#include "common/base/work_queue.h"

#include <pthread.h>

#include <algorithm>
#include <system_error>

#include "common/base/log.h"
#include "common/base/yielder.h"

namespace shoal {

WorkQueue::WorkQueue(std::string name, size_t limit, size_t threads, Duration spin, WorkMeter* meter)
    : name_(std::move(name)), limit_(limit), spin_(spin), meter_(meter), max_threads_(threads) {
  std::lock_guard lock(mutex_);
  StartThread();
}

WorkQueue::~WorkQueue() { Finish(); }

void WorkQueue::Finish() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;  // no more threads are started from now on
    for (Worker* worker : std::exchange(asleep_, {})) {
      worker->called = true;
      ++searching_;
      worker->wake.notify_one();
    }
  }
  for (Worker& worker : workers_) {
    if (worker.thread.joinable()) worker.thread.join();
  }
}

void WorkQueue::Add(WorkMeter::Time waiting_since, Callback work) {
  std::lock_guard lock(mutex_);
  queue_.push_back({std::move(work), waiting_since});
  size_.fetch_add(1);
  ++unfinished_;
}

Task<void> WorkQueue::Await(EventLoop& loop, FunctionRef<void()> work) {
  OneShot<bool> done(loop);
  Push([&loop, work, &done] {
    work();
    loop.Post([&done] { done.Set(true); });
  });
  co_await done;
}

void WorkQueue::PushWhenRoom(Callback work) {
  std::unique_lock lock(mutex_);
  ended_.wait(lock, [this] { return !overloaded(); });
  lock.unlock();
  Push(std::move(work));
}

void WorkQueue::WaitUntilIdle() {
  std::unique_lock lock(mutex_);
  ended_.wait(lock, [this] { return unfinished_ == 0; });
}

void WorkQueue::Wake() {
  std::unique_lock lock(mutex_);
  CallOne(lock);
}

Duration WorkQueue::LongestRunning() {
  std::lock_guard lock(mutex_);
  const WorkMeter::Time now = Now();
  WorkMeter::Time oldest = now;
  for (const Worker& worker : workers_) oldest = std::min(oldest, worker.running_since.value_or(now));
  return now - oldest;
}

// Requires that mutex_ is held.
void WorkQueue::StartThread() {
  Worker& worker = workers_.emplace_back();
  worker.thread = std::thread([this, &worker] { Run(worker); });
  ++searching_;
}

// Wakes or starts one worker if work is queued and no worker is about to take it, and releases `lock`. That worker
// calls this again once it has taken a callback, which it can't while it waits for a processor. So the pool grows while
// its workers wait for the disk, but not while the processors are busy.
void WorkQueue::CallOne(std::unique_lock<std::mutex>& lock) {
  if (queue_.empty() || searching_ > 0 || stopping_) return lock.unlock();
  if (!asleep_.empty()) {
    Worker* worker = asleep_.back();  // the last to fall asleep has the warmest CPU caches
    asleep_.pop_back();
    worker->called = true;
    ++searching_;
    lock.unlock();
    return worker->wake.notify_one();
  }
  try {
    if (workers_.size() < max_threads_) StartThread();
  } catch (const std::system_error& error) {
    workers_.pop_back();
    LogWarning("the pool '{}' gets only {} threads ({}): raise the limit of tasks", name_, workers_.size(),
               error.what());
  }
  lock.unlock();
}

void WorkQueue::Run(Worker& self) {
  pthread_setname_np(pthread_self(), name_.substr(0, 15).c_str());
  Yielder yielder;
  std::unique_lock lock(mutex_);
  while (true) {
    if (queue_.empty() && searching_ == 1 && spin_ != Duration::zero()) {
      lock.unlock();
      yielder.Until(spin_, [this] { return size_.load() > 0; });
      lock.lock();
    }
    --searching_;
    if (queue_.empty()) {
      if (stopping_) return;
      asleep_.push_back(&self);
      self.wake.wait(lock, [&self] { return std::exchange(self.called, false); });
      continue;
    }
    Queued next = std::move(queue_.front());
    queue_.pop_front();
    size_.fetch_sub(1);
    self.running_since = Now();
    CallOne(lock);
    const WorkMeter::Time began = meter_ ? meter_->Begin() : next.since;
    std::exchange(next.work, nullptr)();
    if (meter_) meter_->End(next.since, began);
    lock.lock();
    self.running_since.reset();
    --unfinished_;
    if (unfinished_ == 0 || unfinished_ + 1 >= limit_) ended_.notify_all();
    ++searching_;
  }
}

}  // namespace shoal
