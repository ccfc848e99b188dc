// Epochs: each etcd cluster that is founded for the members begins one, by `standby enable` or `standby force`.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/base/clock.h"

namespace shoal::meta::standby {

// The epoch is the upper part of terms and of the record's revisions: so all of a later one outrank those of before.
inline constexpr int kTermBits = 24, kRevisionBits = 32;

inline uint64_t EpochOf(uint64_t term) { return term >> kTermBits; }
// As people are told: the number of take-overs in its epoch.
inline uint64_t ShortTerm(uint64_t term) { return term & ((uint64_t{1} << kTermBits) - 1); }

// The first term of an epoch after that of `term`. By the clock, so that two who know nothing of each other differ.
inline uint64_t FirstTermAfter(uint64_t term) {
  return std::max(EpochOf(term) + 1, static_cast<uint64_t>(WallClock() / 1'000'000'000)) << kTermBits;
}

}  // namespace shoal::meta::standby
