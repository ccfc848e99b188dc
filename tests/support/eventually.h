// Eventually polls for a condition that can't be waited for otherwise. TIMED marks assertions about elapsed time.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <string_view>
#include <thread>

namespace shoal::test {

// Sanitizers slow everything down: time limits are multiplied by this.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr int kSlowness = 4;
#else
inline constexpr int kSlowness = 1;
#endif

// Returns whether assertions about elapsed time are checked. They are not in the default test tier
// (SHOAL_TIER=default), which must pass on a machine of any speed.
inline bool IsTimed() {
  const char* tier = std::getenv("SHOAL_TIER");
  return tier == nullptr || std::string_view(tier) != "default";
}

// Wraps an assertion that a busy machine can fail, as in TIMED(EXPECT_LT(took, 2s)). The default test tier skips it. In
// the other tiers, tools/verdict repeats a test once if only such assertions have failed; it recognizes them by
// "[timing]".
#define TIMED(assertion) \
  for (bool timed = ::shoal::test::IsTimed(); timed; timed = false) assertion << "[timing] "

// Skips the whole test case in the default test tier. Use it in a case whose assertions are all about elapsed time.
#define SKIP_UNLESS_TIMED() \
  if (!::shoal::test::IsTimed()) GTEST_SKIP() << "only in tools/test full"

// Polls `condition` on the caller's thread, at intervals that double from 0.1 ms up to 10 ms. Returns true once it
// holds, or false if it still doesn't after `limit` (times kSlowness).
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
