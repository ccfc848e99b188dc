#include "client/api/waiting.h"

#include <algorithm>
#include <utility>

#include "client/include/shoal/file_system.h"
#include "common/base/yielder.h"

namespace shoal {
namespace api_internal {
namespace {

// A thread's watch callback (see WatchCalls), and the state of its API calls.
struct Watching {
  Watch watch;
  int calls = 0;  // nesting depth of the calls in progress
  std::chrono::steady_clock::time_point due{};
  bool asks = false;
};
thread_local Watching watching;

}  // namespace

LongCall::LongCall() {
  if (watching.calls++ == 0 && watching.watch) watching.due = std::chrono::steady_clock::now() + kEvery;
}

LongCall::~LongCall() {
  if (--watching.calls == 0) watching.asks = false;  // still set if the watch callback threw an exception
}

void LongCall::SetWatch(Watch watch) { watching.watch = std::move(watch); }
bool LongCall::IsWatched() { return watching.watch && !watching.asks; }

Duration LongCall::UntilAsked() {
  return std::max<Duration>(watching.due - std::chrono::steady_clock::now(), Duration{0});
}

bool LongCall::Ask(const Work* work) {
  Progress progress;
  if (work) progress = {.files = work->files, .bytes = work->bytes};
  watching.asks = true;
  const Watch watch = watching.watch;  // a copy, since the callback may replace itself
  const bool goes_on = watch(progress);
  watching.asks = false;
  watching.due = std::chrono::steady_clock::now() + kEvery;
  return goes_on;
}

void YieldUntil(const std::atomic<bool>& over) {
  thread_local Yielder yielder;
  yielder.Until(EventLoop::kDefaultSpin, [&] { return over.load(std::memory_order_relaxed); });
}

void LogIfSlow(client::Engine& engine, SteadyTime began) {
  if (const Duration took = Now() - began; took >= client::Engine::kSlowCall) engine.LogSlowCall("call", took);
}

}  // namespace api_internal

void WatchCalls(Watch watch) { api_internal::LongCall::SetWatch(std::move(watch)); }

}  // namespace shoal
