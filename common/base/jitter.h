// Jitter: keeps many programs from doing the same thing at the same instant.
#pragma once

#include <random>

#include "common/base/event_loop.h"

namespace shoal {

// Returns a random duration from zero to `most`. Thread-safe.
inline Duration Jitter(Duration most) {
  if (most <= Duration{0}) return {};
  thread_local std::minstd_rand rng{std::random_device()()};
  return Duration(std::uniform_int_distribution<Duration::rep>(0, most.count())(rng));
}

}  // namespace shoal
