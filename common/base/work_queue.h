// WorkQueue: a thread pool for work that may block. OnQueue lets a coroutine run a function there and await the result.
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

// Measures the callbacks of a WorkQueue. The pool's thread calls Begin before each callback and End after it. End gets
// the time when the callback was queued, and the time that Begin returned.
class WorkMeter {
 public:
  using Time = std::chrono::steady_clock::time_point;
  virtual ~WorkMeter() = default;
  virtual Time Begin() = 0;
  virtual void End(Time queued, Time began) = 0;
};

// A thread pool that starts callbacks in FIFO order, on up to `threads` threads. All threads but the first are created
// on demand. To save wake-ups, one idle thread polls the queue for the duration `spin`, yielding the processor, before
// it sleeps. Any thread may push work. The destructor runs the remaining work and joins the threads.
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
  // Runs `work` on a thread of the pool, then resumes the calling coroutine on `loop`, which must be the caller's loop.
  Task<void> Await(EventLoop& loop, FunctionRef<void()> work);
  // PushWhenRoom blocks while the queue is overloaded, then pushes `work`. WaitUntilIdle blocks until no callback is
  // queued or running. Don't call either on an event loop or from a callback.
  void PushWhenRoom(Callback work);
  void WaitUntilIdle();
  // The two halves of Push: Add queues `work`, and Wake gets a thread to run it. A callback of this queue that is about
  // to return needs no Wake, since its own thread looks at the queue next.
  void Add(WorkMeter::Time waiting_since, Callback work);
  void Wake();
  // Runs the queued callbacks, including any that they queue here, and joins the threads. Work pushed afterwards is
  // destroyed without being run.
  void Finish();
  // Returns whether the number of waiting callbacks has reached the limit. Callers should then refuse new requests
  // (kOverloaded). Push itself ignores the limit, for work that others already depend on, such as a forwarded write.
  // The first server of each write chain limits the amount of those.
  bool overloaded() const { return size_.load(std::memory_order_relaxed) >= limit_; }
  size_t size() const { return size_.load(std::memory_order_relaxed); }
  // Returns how long the oldest running callback has been running, or 0 if none is.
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
  std::mutex mutex_;  // guards the members below
  size_t max_threads_;
  std::deque<Queued> queue_;
  std::deque<Worker> workers_;
  std::vector<Worker*> asleep_;
  size_t searching_ = 0;   // number of workers that will look at the queue without being woken
  size_t unfinished_ = 0;  // callbacks that are queued or running
  std::condition_variable ended_;
  bool stopping_ = false;
};

// Runs a function on a thread of the queue, and resumes the awaiting coroutine on its loop with the result. Example:
// `OnQueue work(loop, queue, [&] { return file.Read(...); }); auto result = co_await work;`
// The OnQueue must be a named local variable (see task.h), and the function must not return void. The coroutine must
// not be destroyed while it waits.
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
