// LoopPool: loops that take the work on bytes off the loop that owns the state.
#pragma once

#include <memory>
#include <string>
#include <type_traits>
#include <vector>

#include "common/base/event_loop.h"

namespace shoal {

// Each thread starts when it is first needed. Called on the owner's loop, which outlives it. What lives on its loops
// must be closed before it is destroyed. No errors: where the system gives no thread, the owner's loop does the work.
class LoopPool {
 public:
  // Fewer bytes take less time than the way to another thread and back.
  static constexpr size_t kWorthwhileBytes = 128 << 10;

  LoopPool(EventLoop& owner, std::string name, size_t size, Duration spin = Duration::zero())
      : owner_(owner), name_(std::move(name)), spin_(spin), loops_(size) {}

  size_t size() const { return loops_.size(); }
  bool Suits(size_t bytes) const { return !loops_.empty() && bytes >= kWorthwhileBytes; }
  // The same number gives the same loop; an empty pool gives the owner's.
  EventLoop& At(size_t number);
  EventLoop& Next() { return At(next_++); }

  // Calls `*work` on the next loop, and comes back with its result. It must touch none of the owner's state.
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
