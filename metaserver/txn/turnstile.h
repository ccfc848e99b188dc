// Turnstile: limits how many coroutines proceed in one iteration of the namespace thread's event loop.
#pragma once

#include <coroutine>
#include <deque>

#include "common/base/test_cap.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// `co_await turnstile.Pass()` lets `per_turn` coroutines continue in each iteration of the event loop, and queues the
// rest in order. Use it where thousands may wake at once, as after one commit. Namespace thread; must live as long as
// `background`.
class Turnstile {
 public:
  explicit Turnstile(Background& background, size_t per_turn = 64)
      : background_(background), per_turn_(TestCap(per_turn)) {}

  auto Pass() {
    struct Awaiter {
      Turnstile& turnstile;
      bool await_ready() const { return turnstile.TryPass(); }
      void await_suspend(std::coroutine_handle<> h) const { turnstile.waiting_.push_back(h); }
      void await_resume() const noexcept {}
    };
    return Awaiter{*this};
  }

 private:
  bool TryPass() {
    if (passed_ == per_turn_) return false;
    if (passed_++ == 0) background_.Spawn(NextTurn());
    return true;
  }
  Task<void> NextTurn() {
    co_await background_.loop().Yield();
    passed_ = 0;
    for (; !waiting_.empty() && TryPass(); waiting_.pop_front()) background_.loop().ResumeSoon(waiting_.front());
  }

  Background& background_;
  const size_t per_turn_;
  size_t passed_ = 0;
  std::deque<std::coroutine_handle<>> waiting_;
};

}  // namespace shoal::meta
