#include "common/base/loop_pool.h"

#include <system_error>

#include "common/base/log.h"

namespace shoal {

EventLoop& LoopPool::At(size_t number) {
  if (loops_.empty()) return owner_;
  number %= loops_.size();
  if (loops_[number]) return *loops_[number];
  try {
    auto loop = std::make_unique<EventLoop>(name_ + "-" + std::to_string(number), spin_);
    loop->RunAfter({}, [] {});  // asio opens its descriptors on first use and throws if it can't, so provoke that here
    loop->Start();
    return *(loops_[number] = std::move(loop));
  } catch (const std::system_error& error) {
    LogDebug("no thread for {}-{}: {}", name_, number, error.what());
    return owner_;
  }
}

}  // namespace shoal
