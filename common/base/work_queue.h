// WorkQueue: the thread pool for work that may block, and the way there and back for coroutines.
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

#include "common/base/clock.h"
#include "common/base/event_loop.h"
#include "common/base/function_ref.h"

namespace shoal {

// Is called around each callback of a WorkQueue, on its threads. Begin gives `began`.
class WorkMeter {
 public:
  using Time = std::chrono::steady_clock::time_point;
  virtual ~WorkMeter() = default;
  virtual Time Begin() = 0;
  virtual void End(Time queued, Time began) = 0;
};

// Starts callbacks in order, on up to `threads` threads; all but the first are made as they are needed. Like the loops,
// one idle thread yields the processor for `spin` before it sleeps. Any thread may push. The destructor finishes.
class WorkQueue {
 public:
  static constexpr size_t kDefaultLimit = 100'000;
  explicit WorkQueue(std::string name, size_t threads = 1) : WorkQueue(std::move(name), kDefaultLimit, threads, {}) {}
  WorkQueue(std::string name, size_t limit, size_t threads, Duration spin, WorkMeter* meter = nullptr);
  ~WorkQueue();
  WorkQueue(const WorkQueue&) = delete;
  WorkQueue& operator=(const WorkQueue&) = delete;

  void Push(Callback work) {
    Add(Now(), std::move(work));
    Wake();
  }
  // Runs `work`, and goes on on `loop`, which is the caller's.
  Task<void> Await(EventLoop& loop, FunctionRef<void()> work);
  // These two block, and so are not for loops or callbacks: while the queue is overloaded, and until all is done.
  void PushWhenRoom(Callback work);
  void WaitUntilIdle();
  // The halves of Push. Work of this queue that is about to end needs no Wake.
  void Add(WorkMeter::Time waiting_since, Callback work);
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
    std::optional<WorkMeter::Time> running_since;
  };
  struct Queued {
    Callback work;
    WorkMeter::Time since;
  };
  void StartThread();
  void CallOne(std::unique_lock<std::mutex>& lock);
  void Run(Worker& self);

  const std::string name_;
  const size_t limit_;
  const Duration spin_;
  WorkMeter* const meter_;
  std::atomic<size_t> size_{0};
  std::mutex mutex_;  // guards what follows
  size_t max_threads_;
  std::deque<Queued> queue_;
  std::deque<Worker> workers_;
  std::vector<Worker*> asleep_;
  size_t searching_ = 0;   // workers that will look at the queue without being called
  size_t unfinished_ = 0;  // callbacks that are queued or running
  std::condition_variable ended_;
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
