// InSlices: does work for each of thousands of sessions without blocking the namespace thread for long.
#pragma once

#include <functional>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/test_cap.h"

namespace shoal::meta {

// How many messages are sent to clients before yielding to the event loop.
inline const size_t kSessionsInSlice = TestCap<size_t>(128);

// Calls `each` for the items in order, yielding to the event loop after every `slice` items.
template <typename T>
Task<void> InSlices(EventLoop& loop, std::vector<T> items, std::function<void(T&)> each,
                    size_t slice = kSessionsInSlice) {
  for (size_t i = 0; i < items.size(); ++i) {
    if (i > 0 && i % slice == 0) co_await loop.Yield();
    each(items[i]);
  }
}

}  // namespace shoal::meta
