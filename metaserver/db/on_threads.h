// OnThreads: one long read of the database, shared by several threads.
#pragma once

#include <thread>
#include <vector>

#include "common/base/function_ref.h"

namespace shoal::meta {

// Runs `work(0)` to `work(threads - 1)` in parallel, and waits for all. `work(0)` runs on the calling thread; the new
// threads inherit its priority.
inline void OnThreads(size_t threads, FunctionRef<void(size_t)> work) {
  std::vector<std::thread> others;
  for (size_t number = 1; number < threads; ++number) others.emplace_back([work, number] { work(number); });
  work(0);
  for (std::thread& other : others) other.join();
}

}  // namespace shoal::meta
