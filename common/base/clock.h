// The clocks of this machine: one name for each.
#pragma once

#include <chrono>
#include <cstdint>

namespace shoal {

// Returns the time for deadlines and durations. This clock stops while the machine is suspended (CLOCK_MONOTONIC).
inline std::chrono::steady_clock::time_point Now() { return std::chrono::steady_clock::now(); }

// The time since boot, including time spent suspended (CLOCK_BOOTTIME). Used for leases, which expire during a suspend
// too.
using BootTime = std::chrono::nanoseconds;
BootTime BootNow();

// Returns nanoseconds since 1970, for file times and for display. This clock can be set back (CLOCK_REALTIME).
inline int64_t WallClock() {
  return std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count();
}

}  // namespace shoal
