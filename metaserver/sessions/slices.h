// InSlices: work for each of thousands of sessions, without a long turn of the namespace thread.
#pragma once

#include <functional>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/test_cap.h"

namespace shoal::meta {

// Messages that are sent to clients in one turn.
inline const size_t kSessionsInSlice = TestCap<size_t>(128);

// Calls `each` for the items in their order: the first slice at once, and then one in each round of the loop.
template <typename T>
Task<void> InSlices(EventLoop& loop, std::vector<T> items, std::function<void(T&)> each,
                    size_t slice = kSessionsInSlice) {
  for (size_t i = 0; i < items.size(); ++i) {
    if (i > 0 && i % slice == 0) co_await loop.Yield();
    each(items[i]);
  }
}

}  // namespace shoal::meta
