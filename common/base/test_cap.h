// TestCap: lets tests go beyond caps and batch sizes with a few files.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstdlib>
#include <utility>

namespace shoal {

// `usual`, or SHOAL_TEST_CAPS of the environment if that is a smaller positive number, but at least `least`. Whatever
// the number, calls must succeed, and answers must be complete or say that they are not. Use it to initialize a
// constant, as it reads the environment.
template <std::integral T>
T TestCap(T usual, int least = 1) noexcept {
  const char* text = std::getenv("SHOAL_TEST_CAPS");
  const long cap = text ? std::strtol(text, nullptr, 10) : 0;
  return cap > 0 && std::cmp_less(cap, usual) ? static_cast<T>(std::max<long>(cap, least)) : usual;
}

}  // namespace shoal
