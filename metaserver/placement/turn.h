#pragma once

#include <algorithm>
#include <cstdint>

namespace shoal {

// New replicas go to the servers in roughly round-robin order. Returns a server's new position in that order
// (PlacementCandidate::latest; lower is chosen sooner) after it has received the cluster's `placed`th new replica. A
// server that has received more than its share moves correspondingly further back.
constexpr uint64_t NextTurn(uint64_t latest, uint64_t placed, uint64_t servers) {
  // Limits how far back a server can be moved, in rounds of one new replica per server.
  constexpr uint64_t kMostRoundsAhead = 8;
  return std::clamp(latest + servers, placed, placed + kMostRoundsAhead * servers);
}

}  // namespace shoal
