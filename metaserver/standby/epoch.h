// Epochs number the metaservers' etcd clusters. `standby enable` and `standby force` each create a new etcd cluster,
// and so begin a new epoch.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/base/clock.h"

namespace shoal::meta::standby {

// The epoch (the number of the metaservers' current etcd cluster) is stored in the upper bits of term numbers and of
// the leadership record's revisions, so those of a later epoch always compare greater.
inline constexpr int kTermBits = 24, kRevisionBits = 32;

inline uint64_t EpochOf(uint64_t term) { return term >> kTermBits; }
// Returns the term as it is shown to operators: the number of takeovers within its epoch.
inline uint64_t ShortTerm(uint64_t term) { return term & ((uint64_t{1} << kTermBits) - 1); }

// Returns the first term of a new epoch, later than that of `term`. The epoch comes from the wall clock, so that two
// metaservers that start one independently get different numbers.
inline uint64_t FirstTermAfter(uint64_t term) {
  return std::max(EpochOf(term) + 1, static_cast<uint64_t>(WallClock() / 1'000'000'000)) << kTermBits;
}

}  // namespace shoal::meta::standby
