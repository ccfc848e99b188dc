// How a blocking API call waits for its task on the event loop, and how the program can monitor and abandon that wait.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "client/engine.h"
#include "client/include/shoal/types.h"
#include "common/base/clock.h"
#include "common/base/mutex.h"

namespace shoal::api_internal {

// The progress and cancellation state of an API call, shared by the calling thread and its task.
struct Work {
  std::atomic<uint64_t> files{0}, bytes{0};
  std::atomic<bool> given_up{false};
  std::atomic<uint64_t> lock_wait{0};  // id of the file lock wait to cancel if the call is abandoned; 0: none
};
using WorkPtr = std::shared_ptr<Work>;

// A stack object that marks the duration of one API call, which may wait several times. While the call waits, the
// thread's watch callback (see WatchCalls) is asked every kEvery whether to continue.
class LongCall {
 public:
  static constexpr Duration kEvery = 100ms;

  LongCall();
  ~LongCall();
  LongCall(const LongCall&) = delete;
  LongCall& operator=(const LongCall&) = delete;

  static void SetWatch(Watch watch);  // sets the callback that decides whether this thread's calls keep waiting
  static bool IsWatched();
  static Duration UntilAsked();
  // Calls this thread's watch callback with the progress of `work`. Returns false if the call should be abandoned.
  static bool Ask(const Work* work);
};

// Hands a task's result from the event loop to the waiting thread.
template <typename T>
struct Awaited {
  std::atomic<bool> over{false};  // set when the task has ended; only a hint, for YieldUntil
  Mutex mutex;
  CondVar came;
  std::optional<T> result SHOAL_GUARDED_BY(mutex);
  bool given_up SHOAL_GUARDED_BY(mutex) = false;
};

// Yields the processor for a short while, until `over` is set. Callers do this before they sleep, because most calls
// are answered from the client's cache faster than a sleeping thread wakes up.
void YieldUntil(const std::atomic<bool>& over);

// Logs a call that has just ended, if it was slow. Runs on the event loop.
void LogIfSlow(client::Engine& engine, SteadyTime began);

// Releases the result of a call that was abandoned. Only an opened file needs that.
template <typename T>
Task<void> Discard(client::Engine&, T&) {
  co_return;
}
inline Task<void> Discard(client::Engine& engine, Result<client::Opened>& opened) {
  if (opened) (void)co_await engine.Release(std::move(opened->handle), false);
}

// Runs `task` and stores its result in `call`, or discards it if the caller has stopped waiting. `keep` keeps the
// objects that the task uses alive.
template <typename T>
task_internal::Detached AwaitFor(client::Engine& engine, Task<T> task, std::shared_ptr<Awaited<T>> call,
                                 std::shared_ptr<const void> keep) {
  const SteadyTime began = Now();
  T result = co_await task;
  LogIfSlow(engine, began);
  bool given_up = false;
  {
    const MutexLock lock(call->mutex);
    given_up = call->given_up;
    if (!given_up) {
      call->result.emplace(std::move(result));
      // Release this reference before the caller wakes. If this thread held the last one, the process could exit before
      // the client's session is closed.
      keep.reset();
    }
  }
  call->over.store(true, std::memory_order_relaxed);
  call->came.NotifyOne();
  if (given_up) co_await Discard(engine, result);
  keep.reset();
}

// Runs `task` on `loop` and waits for its result. Returns nothing if the thread's watch callback abandons the call; the
// task then continues in the background.
template <typename T>
std::optional<T> RunCall(EventLoop& loop, client::Engine& engine, Task<T> task, std::shared_ptr<const void> keep,
                         const WorkPtr& work) {
  const bool watched = LongCall::IsWatched();
  auto call = std::make_shared<Awaited<T>>();
  const auto driver = AwaitFor(engine, std::move(task), call, watched ? keep : nullptr).handle;
  loop.Post([driver] { driver.resume(); });
  YieldUntil(call->over);
  MutexLock lock(call->mutex);
  while (!watched && !call->result) call->came.Wait(lock);
  while (!call->result) {
    const auto deadline = CondVar::After(LongCall::UntilAsked());
    while (!call->result && call->came.WaitUntil(lock, deadline)) continue;
    if (call->result) break;
    lock.Unlock();
    const bool goes_on = LongCall::Ask(work.get());
    lock.Lock();
    if (goes_on || call->result) continue;
    call->given_up = true;
    lock.Unlock();
    if (work) {
      work->given_up = true;
      loop.Post([&engine, work, keep = std::move(keep)] {
        if (const uint64_t wait = work->lock_wait) engine.CancelLock(wait);
      });
    }
    return std::nullopt;
  }
  return std::move(call->result);
}

}  // namespace shoal::api_internal
