// How a call of the API waits for its task on the loop, and who watches that.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>

#include "client/engine.h"
#include "client/include/shoal/types.h"
#include "common/base/clock.h"

namespace shoal::api_internal {

// What a call has done, and whether anybody still waits for it: shared by its thread and its task. A plain value.
struct Work {
  std::atomic<uint64_t> files{0}, bytes{0};
  std::atomic<bool> given_up{false};
  std::atomic<uint64_t> lock_wait{0};  // the engine's, to be cancelled then; 0: none
};
using WorkPtr = std::shared_ptr<Work>;

// One call on this thread, though it may wait several times. Whoever watches the thread (WatchCalls) is asked when it
// takes long. Owner: the call's stack.
class LongCall {
 public:
  static constexpr Duration kEvery = 100ms;

  LongCall();
  ~LongCall();
  LongCall(const LongCall&) = delete;
  LongCall& operator=(const LongCall&) = delete;

  static void SetWatch(Watch watch);  // of this thread
  static bool IsWatched();
  static Duration UntilAsked();
  // False: the call is to be given up.
  static bool Ask(const Work* work);
};

// A result on its way from the loop to the thread that waits.
template <typename T>
struct Awaited {
  std::atomic<bool> over{false};  // a hint for YieldUntil
  std::mutex mutex;               // guards the rest
  std::condition_variable came;
  std::optional<T> result;
  bool given_up = false;
};

// Most calls are answered from the client's own memory, sooner than a sleeping thread wakes up. So the caller yields
// for a moment before it sleeps.
void YieldUntil(const std::atomic<bool>& over);

// At the end of a call, on the loop.
void LogIfSlow(client::Engine& engine, SteadyTime began);

// What was made for somebody who does not wait any more.
template <typename T>
Task<void> Discard(client::Engine&, T&) {
  co_return;
}
inline Task<void> Discard(client::Engine& engine, Result<client::Opened>& opened) {
  if (opened) (void)co_await engine.Release(std::move(opened->handle), false);
}

// `keep`: what the task uses.
template <typename T>
task_internal::Detached AwaitFor(client::Engine& engine, Task<T> task, std::shared_ptr<Awaited<T>> call,
                                 std::shared_ptr<const void> keep) {
  const SteadyTime began = Now();
  T result = co_await task;
  LogIfSlow(engine, began);
  bool given_up = false;
  {
    std::lock_guard lock(call->mutex);
    given_up = call->given_up;
    if (!given_up) {
      call->result.emplace(std::move(result));
      keep.reset();  // the caller must be the last owner, or its process could exit before the session is closed
    }
  }
  call->over.store(true, std::memory_order_relaxed);
  call->came.notify_one();
  if (given_up) co_await Discard(engine, result);
  keep.reset();
}

// RunOn for a call of the API. Nothing: whoever watches the thread has given the call up; its task goes on by itself.
template <typename T>
std::optional<T> RunCall(EventLoop& loop, client::Engine& engine, Task<T> task, std::shared_ptr<const void> keep,
                         const WorkPtr& work) {
  const bool watched = LongCall::IsWatched();
  auto call = std::make_shared<Awaited<T>>();
  const auto driver = AwaitFor(engine, std::move(task), call, watched ? keep : nullptr).handle;
  loop.Post([driver] { driver.resume(); });
  YieldUntil(call->over);
  std::unique_lock lock(call->mutex);
  if (!watched) call->came.wait(lock, [&] { return call->result.has_value(); });
  while (!call->result &&
         !call->came.wait_for(lock, LongCall::UntilAsked(), [&] { return call->result.has_value(); })) {
    lock.unlock();
    const bool goes_on = LongCall::Ask(work.get());
    lock.lock();
    if (goes_on || call->result) continue;
    call->given_up = true;
    lock.unlock();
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
