// TestCap: lets tests lower limits and batch sizes, so that a few files exceed them.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstdlib>
#include <utility>

namespace shoal {

// Returns the limit `usual`, or a lower one for tests: if the environment variable SHOAL_TEST_CAPS is a smaller
// positive number, returns that number, but at least `least`. Code must work with any such limit, and must say so if
// the limit cuts an answer short. Each call reads the environment, so use it to initialize a constant.
template <std::integral T>
T TestCap(T usual, int least = 1) noexcept {
  const char* text = std::getenv("SHOAL_TEST_CAPS");
  const long cap = text ? std::strtol(text, nullptr, 10) : 0;
  return cap > 0 && std::cmp_less(cap, usual) ? static_cast<T>(std::max<long>(cap, least)) : usual;
}

}  // namespace shoal
