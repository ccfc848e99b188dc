// Computing with the numbers in a server's answer. They may be anything: negative, huge or not a number. These
// functions take any value, and give the nearest one that is in range.
#pragma once

#include <chrono>
#include <cstdint>

namespace shoal {

// The longest time that the functions below return. It can be rounded up, or added to itself, without overflow.
constexpr std::chrono::days kLongestShown(36'500);

// Without the fraction; 0 for what is negative or not a number.
uint64_t WholePart(double value);
// `part`, between 0 and 1; 0 for what is not a number.
double UnitPart(double part);
std::chrono::nanoseconds FromSeconds(uint64_t seconds);
std::chrono::nanoseconds FromMilliseconds(uint64_t ms);
// The time from `then_ns` until `now_ns`; 0 if `then_ns` is later.
std::chrono::nanoseconds TimeBetween(int64_t then_ns, int64_t now_ns);

}  // namespace shoal
