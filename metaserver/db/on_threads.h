// OnThreads: one long read of the database, shared by several threads.
#pragma once

#include <thread>
#include <vector>

#include "common/base/function_ref.h"

namespace shoal::meta {

// Calls `work` with each number below `threads` at once, with 0 on this thread, and waits for all. The others have this
// one's priority.
inline void OnThreads(size_t threads, FunctionRef<void(size_t)> work) {
  std::vector<std::thread> others;
  for (size_t number = 1; number < threads; ++number) others.emplace_back([work, number] { work(number); });
  work(0);
  for (std::thread& other : others) other.join();
}

}  // namespace shoal::meta
