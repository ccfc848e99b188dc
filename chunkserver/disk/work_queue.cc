#include "chunkserver/disk/work_queue.h"

#include <pthread.h>

#include <algorithm>
#include <system_error>

#include "common/base/log.h"

namespace shoal {

WorkQueue::WorkQueue(std::string name, size_t limit, size_t threads, Duration spin, DiskMeter* meter)
    : name_(std::move(name)), limit_(limit), spin_(spin), meter_(meter), max_threads_(threads) {
  std::lock_guard lock(mutex_);
  StartThread();
}

WorkQueue::~WorkQueue() { Finish(); }

void WorkQueue::Finish() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;  // so no more are started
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

void WorkQueue::Add(DiskMeter::Time waiting_since, Callback work) {
  std::lock_guard lock(mutex_);
  queue_.push_back({std::move(work), waiting_since});
  size_.fetch_add(1);
}

void WorkQueue::Wake() {
  std::unique_lock lock(mutex_);
  CallOne(lock);
}

Duration WorkQueue::LongestRunning() {
  std::lock_guard lock(mutex_);
  const DiskMeter::Time now = Now();
  DiskMeter::Time oldest = now;
  for (const Worker& worker : workers_) oldest = std::min(oldest, worker.running_since.value_or(now));
  return now - oldest;
}

// mutex_ is held.
void WorkQueue::StartThread() {
  Worker& worker = workers_.emplace_back();
  worker.thread = std::thread([this, &worker] { Run(worker); });
  ++searching_;
}

// One at a time, and that one calls the next: so threads are added while the others wait for the disk, and not while
// they wait for a processor. Unlocks.
void WorkQueue::CallOne(std::unique_lock<std::mutex>& lock) {
  if (queue_.empty() || searching_ > 0 || stopping_) return lock.unlock();
  if (!asleep_.empty()) {
    Worker* worker = asleep_.back();  // its caches are warmest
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
    max_threads_ = workers_.size();
    LogWarning("a disk gets only {} threads ({}): raise the limit of tasks", max_threads_, error.what());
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
    const DiskMeter::Time began = meter_ ? meter_->Begin() : next.since;
    std::exchange(next.work, nullptr)();
    if (meter_) meter_->End(next.since, began);
    lock.lock();
    self.running_since.reset();
    ++searching_;
  }
}

}  // namespace shoal
