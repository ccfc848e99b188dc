// WorkQueue: threads that do what may wait for a disk, and the way there and back for coroutines.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <type_traits>
#include <vector>

#include "chunkserver/disk/disk_meter.h"
#include "common/base/clock.h"
#include "common/base/event_loop.h"
#include "common/base/yielder.h"

namespace shoal {

// Starts callbacks in order, on up to `threads` threads, which are made as they are needed. Like the loops, one idle
// thread yields the processor for a moment before it sleeps. Any thread may push. The destructor finishes.
class WorkQueue {
 public:
  WorkQueue(std::string name, size_t limit, size_t threads, Duration spin, DiskMeter* meter = nullptr);
  ~WorkQueue();
  WorkQueue(const WorkQueue&) = delete;
  WorkQueue& operator=(const WorkQueue&) = delete;

  void Push(Callback work) {
    Add(Now(), std::move(work));
    Wake();
  }
  // The halves of Push. Work of this queue that is about to end needs no Wake.
  void Add(DiskMeter::Time waiting_since, Callback work);
  void Wake();
  // Runs what is queued (and what that queues here) and ends the threads. Later work is destroyed, unrun.
  void Finish();
  // More is waiting than the limit: whoever can should refuse new requests (kOverloaded). Work that others already
  // depend on (a forwarded write) is pushed all the same; heads bound how much of it there is.
  bool overloaded() const { return size_.load(std::memory_order_relaxed) >= limit_; }
  size_t size() const { return size_.load(std::memory_order_relaxed); }
  // How long the oldest of the running callbacks has run; 0 if none runs.
  Duration LongestRunning();

 private:
  struct Worker {
    std::thread thread;
    std::condition_variable wake;
    bool called = false;
    std::optional<DiskMeter::Time> running_since;
  };
  struct Queued {
    Callback work;
    DiskMeter::Time since;
  };
  void StartThread();
  void CallOne(std::unique_lock<std::mutex>& lock);
  void Run(Worker& self);

  const std::string name_;
  const size_t limit_;
  const Duration spin_;
  DiskMeter* const meter_;
  std::atomic<size_t> size_{0};
  std::mutex mutex_;  // guards what follows
  size_t max_threads_;
  std::deque<Queued> queue_;
  std::deque<Worker> workers_;
  std::vector<Worker*> asleep_;
  size_t searching_ = 0;  // workers that will look at the queue without being called
  bool stopping_ = false;
};

// `OnQueue work(loop, queue, [&] { return file.Read(...); }); auto result = co_await work;`: runs the function on a
// thread of the queue and resumes the coroutine on its loop. Must be a named local (task.h). The function's result is
// not void. The coroutine must live until then.
template <typename Queue, typename F>
class OnQueue {
 public:
  using Value = std::invoke_result_t<F>;
  OnQueue(EventLoop& loop, Queue queue, F work) : loop_(loop), queue_(queue), work_(std::move(work)) {}
  OnQueue(const OnQueue&) = delete;
  OnQueue& operator=(const OnQueue&) = delete;

  bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<> h) {
    queue_.Push([this, h] {
      value_.emplace(work_());
      loop_.Post([h] { h.resume(); });
    });
  }
  Value await_resume() { return std::move(*value_); }

 private:
  EventLoop& loop_;
  Queue queue_;
  F work_;
  std::optional<Value> value_;
};
template <typename F>
OnQueue(EventLoop&, WorkQueue&, F) -> OnQueue<WorkQueue&, F>;

}  // namespace shoal
