// LoopPool: extra event loops that take bulk data processing off the loop that owns the state.
#pragma once

#include <memory>
#include <string>
#include <type_traits>
#include <vector>

#include "common/base/event_loop.h"

namespace shoal {

// A pool of event loops, each with a thread that starts on first use. Call it on the `owner` loop, which must outlive
// it. Close whatever lives on its loops before destroying it. If a thread can't be started, the owner's loop does the
// work.
class LoopPool {
 public:
  // Work on fewer bytes than this takes less time than switching to another thread and back.
  static constexpr size_t kWorthwhileBytes = 128 << 10;

  LoopPool(EventLoop& owner, std::string name, size_t size, Duration spin = Duration::zero())
      : owner_(owner), name_(std::move(name)), spin_(spin), loops_(size) {}

  size_t size() const { return loops_.size(); }
  bool Suits(size_t bytes) const { return !loops_.empty() && bytes >= kWorthwhileBytes; }
  // Returns the pool's loop `number` modulo size(), or the owner's loop if the pool is empty or the thread can't start.
  EventLoop& At(size_t number);
  EventLoop& Next() { return At(next_++); }

  // Calls `*work` on the pool's next loop, and returns its result on the owner's loop. `work` must not touch the
  // owner's state.
  template <typename F>
  Task<std::invoke_result_t<F>> Run(F* work) {
    auto there = Next().SwitchTo(), back = owner_.SwitchTo();
    co_await there;
    std::invoke_result_t<F> result = (*work)();
    co_await back;
    co_return result;
  }

 private:
  EventLoop& owner_;
  const std::string name_;
  const Duration spin_;
  std::vector<std::unique_ptr<EventLoop>> loops_;
  size_t next_ = 0;
};

}  // namespace shoal
