// Safe conversions for the numbers in a server's answer, which may be negative, huge or NaN. These functions accept any
// value, and clamp the result to its range.
#pragma once

#include <chrono>
#include <cstdint>

namespace shoal {

// The longest time that the functions below return. It can be rounded up, or added to itself, without overflow.
constexpr std::chrono::days kLongestShown(36'500);

// Returns `value` truncated to an integer, at most UINT64_MAX, or 0 if it is negative or NaN.
uint64_t WholePart(double value);
// Returns `part` clamped to [0, 1], or 0 for NaN.
double UnitPart(double part);
std::chrono::nanoseconds FromSeconds(uint64_t seconds);
std::chrono::nanoseconds FromMilliseconds(uint64_t ms);
// Returns the time from `then_ns` until `now_ns`, or 0 if `then_ns` is later.
std::chrono::nanoseconds TimeBetween(int64_t then_ns, int64_t now_ns);

}  // namespace shoal
