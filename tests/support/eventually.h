// Eventually: for conditions that nothing announces.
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

// False in the default tier, which must pass on a machine of any speed.
inline bool IsTimed() {
  const char* tier = std::getenv("SHOAL_TIER");
  return tier == nullptr || std::string_view(tier) != "default";
}

// Wraps an assertion that a busy machine can fail: TIMED(EXPECT_LT(took, 2s)). The default tier leaves it out. The
// other tiers repeat a test in which only such assertions failed; tools/verdict knows them by the mark.
#define TIMED(assertion) \
  for (bool timed = ::shoal::test::IsTimed(); timed; timed = false) assertion << "[timing] "

// For a case that has no other assertions.
#define SKIP_UNLESS_TIMED() \
  if (!::shoal::test::IsTimed()) GTEST_SKIP() << "only in tools/test full"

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
