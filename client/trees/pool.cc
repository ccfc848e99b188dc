#include "client/trees/pool.h"

#include <algorithm>
#include <utility>

namespace shoal::trees {

static constexpr size_t kMaxQueued = 100'000;  // some 50 MiB

Pool::~Pool() {
  {
    std::lock_guard lock(mutex_);
    ends_ = true;
  }
  more_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

void Pool::Add(std::function<void()> work) {
  std::unique_lock lock(mutex_);
  done_.wait(lock, [this] { return queue_.size() < kMaxQueued; });
  queue_.push_back(std::move(work));
  if (threads_.size() < std::min(most_threads_, queue_.size() + under_way_)) threads_.emplace_back([this] { Run(); });
  more_.notify_one();
}

void Pool::Wait() {
  std::unique_lock lock(mutex_);
  done_.wait(lock, [this] { return queue_.empty() && under_way_ == 0; });
}

void Pool::Run() {
  std::unique_lock lock(mutex_);
  for (;;) {
    more_.wait(lock, [this] { return ends_ || !queue_.empty(); });
    if (queue_.empty()) return;
    std::function<void()> work = std::move(queue_.front());
    queue_.pop_front();
    ++under_way_;
    lock.unlock();
    work();
    work = nullptr;
    lock.lock();
    --under_way_;
    done_.notify_one();
  }
}

}  // namespace shoal::trees
