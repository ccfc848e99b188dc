#pragma once

#include <algorithm>
#include <cstdint>

namespace shoal {

// Returns the new PlacementCandidate::latest (the place in the round-robin order) of a server that has just received
// the cluster's `placed`th new replica. Placement offers some servers more often than others, so a server that has
// received more than its share waits correspondingly longer for the next replica.
constexpr uint64_t NextTurn(uint64_t latest, uint64_t placed, uint64_t servers) {
  constexpr uint64_t kMostRoundsAhead = 8;  // in a round, each server gets one new replica
  return std::clamp(latest + servers, placed, placed + kMostRoundsAhead * servers);
}

}  // namespace shoal
