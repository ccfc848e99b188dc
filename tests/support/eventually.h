// Eventually: for conditions that nothing announces.
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <thread>

namespace shoal::test {

// Sanitizers slow everything down: time limits are multiplied by this.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr int kSlowness = 4;
#else
inline constexpr int kSlowness = 1;
#endif

// Marks an assertion about how long something took: EXPECT_LT(took, 2s) << kTiming. A busy machine can fail it, so
// tools/test repeats a test in which only such assertions failed. Nothing else is repeated.
inline constexpr const char* kTiming = "[timing] ";

// Polls until the condition holds; returns false if it still does not when the time is over. Calls the condition on
// the caller's thread, more and more rarely, down to once in 10 ms.
inline bool Eventually(const std::function<bool()>& condition,
                       std::chrono::milliseconds limit = std::chrono::seconds(30)) {
  using Clock = std::chrono::steady_clock;
  const auto deadline = Clock::now() + limit * kSlowness;
  for (std::chrono::microseconds pause(100);; pause = std::min(pause * 2, std::chrono::microseconds(10'000))) {
    const bool last = Clock::now() >= deadline;
    if (condition()) return true;
    if (last) return false;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace shoal::test
