#pragma once

#include <algorithm>
#include <cstdint>

namespace shoal {

// PlacementCandidate::latest of a server that has just got the `placed`th new replica of the cluster. Copysets offer
// some servers more often than others, so one that is ahead of its share waits that much longer.
constexpr uint64_t NextTurn(uint64_t latest, uint64_t placed, uint64_t servers) {
  constexpr uint64_t kMostRoundsAhead = 8;  // in a round, each server gets one new replica
  return std::clamp(latest + servers, placed, placed + kMostRoundsAhead * servers);
}

}  // namespace shoal
