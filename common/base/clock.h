// The clocks of this machine: one name for each.
#pragma once

#include <chrono>
#include <cstdint>

namespace shoal {

// For deadlines and for how long something takes: stands still while the machine sleeps (CLOCK_MONOTONIC).
inline std::chrono::steady_clock::time_point Now() { return std::chrono::steady_clock::now(); }

// For leases: the time since the machine was booted, also while it sleeps (CLOCK_BOOTTIME).
using BootTime = std::chrono::nanoseconds;
BootTime BootNow();

// For times that people and files see: nanoseconds since 1970. Somebody may set it back (CLOCK_REALTIME).
inline int64_t WallClock() {
  return std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count();
}

}  // namespace shoal
