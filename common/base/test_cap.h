// TestCap: lets tests lower limits and batch sizes, so that a few files exceed them.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstdlib>
#include <utility>

namespace shoal {

// Returns the limit `usual`, unless the environment variable SHOAL_TEST_CAPS is a smaller positive number: then returns
// that, but at least `least`. Code that uses the limit must work with any such value, and its answers must be complete
// or say that they are not. It reads the environment, so use it to initialize a constant.
template <std::integral T>
T TestCap(T usual, int least = 1) noexcept {
  const char* text = std::getenv("SHOAL_TEST_CAPS");
  const long cap = text ? std::strtol(text, nullptr, 10) : 0;
  return cap > 0 && std::cmp_less(cap, usual) ? static_cast<T>(std::max<long>(cap, least)) : usual;
}

}  // namespace shoal
