// The seed of a random test.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <random>

namespace shoal::test {

// Returns $SHOAL_SEED, or else a random seed. Prints it, so that a failure can be repeated.
inline uint64_t TestSeed() {
  const char* given = std::getenv("SHOAL_SEED");
  const uint64_t seed = given != nullptr ? std::strtoull(given, nullptr, 0) : std::random_device()();
  std::cout << "SHOAL_SEED=" << seed << '\n' << std::flush;
  return seed;
}

}  // namespace shoal::test
