#include "common/report/numbers.h"

#include <algorithm>

namespace shoal {
namespace {

template <typename Unit>
std::chrono::nanoseconds AtMostLongest(uint64_t count) {
  return Unit(static_cast<int64_t>(std::min<uint64_t>(count, Unit(kLongestShown).count())));
}

}  // namespace

uint64_t WholePart(double value) {
  if (value >= 0x1p64) return UINT64_MAX;
  return value > 0 ? static_cast<uint64_t>(value) : 0;
}

double UnitPart(double part) { return part > 0 ? std::min(part, 1.0) : 0; }

std::chrono::nanoseconds FromSeconds(uint64_t seconds) { return AtMostLongest<std::chrono::seconds>(seconds); }

std::chrono::nanoseconds FromMilliseconds(uint64_t ms) { return AtMostLongest<std::chrono::milliseconds>(ms); }

std::chrono::nanoseconds TimeBetween(int64_t then_ns, int64_t now_ns) {
  if (then_ns >= now_ns) return {};
  return AtMostLongest<std::chrono::nanoseconds>(static_cast<uint64_t>(now_ns) - static_cast<uint64_t>(then_ns));
}

}  // namespace shoal
