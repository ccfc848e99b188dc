// Yielder: offers the processor to others before a thread sleeps.
#pragma once

#include <sched.h>

#include <chrono>

namespace shoal {

// A thread that yields for a moment is there at once when work comes. But where somebody computes, each yield gives the
// processor away for milliseconds, and who sleeps is woken sooner: then there is no yielding for a while. Owner: the
// thread that uses it. No errors.
class Yielder {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // False: sleep at once.
  bool Yield(Time now) {
    if (now < crowded_until_ || now < bulk_until_) return false;
    sched_yield();
    if (std::chrono::steady_clock::now() - now > kCrowded) crowded_until_ = now + kPause;
    return true;
  }
  // This thread has just moved much data. The next such work takes far longer than a wake-up, so for a moment the
  // thread's Yielders don't yield.
  static void NoteBulk() { bulk_until_ = std::chrono::steady_clock::now() + kAfterBulk; }
  // Yields until `done()`, for at most `limit`. False: sleep now.
  template <typename Predicate>
  bool Until(std::chrono::steady_clock::duration limit, Predicate done) {
    const Time end = std::chrono::steady_clock::now() + limit;
    while (!done()) {
      const Time now = std::chrono::steady_clock::now();
      if (now >= end || !Yield(now)) return false;
    }
    return true;
  }

 private:
  static constexpr std::chrono::microseconds kCrowded{500};  // a yield that takes longer
  static constexpr std::chrono::milliseconds kPause{50};
  static constexpr std::chrono::milliseconds kAfterBulk{1};
  static inline thread_local Time bulk_until_{};
  Time crowded_until_{};
};

}  // namespace shoal
