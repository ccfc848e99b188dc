// Spread: how widely the replicas or parts of a chunk are spread over racks and hosts.
#pragma once

#include <compare>

#include "metaserver/balance/planner.h"

namespace shoal {

// The numbers of racks and hosts that one chunk occupies. Higher is safer.
struct Spread {
  uint32_t racks = 0;  // a rack counts once per replica or part in it, up to ChunkWish::per_rack times
  uint32_t hosts = 0;

  // Returns the spread of `pieces` replicas or parts. `at(i)` must return the BalanceServer that holds the i-th.
  template <typename At>
  static Spread Of(size_t pieces, uint32_t per_rack, At at) {
    Spread spread;
    for (size_t i = 0; i < pieces; ++i) {
      uint32_t in_rack = 0;
      bool new_host = true;
      for (size_t j = 0; j < i; ++j) {
        in_rack += at(j).rack == at(i).rack;
        new_host &= at(j).host != at(i).host;
      }
      spread.racks += in_rack < per_rack;
      spread.hosts += new_host;
    }
    return spread;
  }

  bool AtLeast(const Spread& other) const { return racks >= other.racks && hosts >= other.hosts; }
  auto operator<=>(const Spread&) const = default;
};

}  // namespace shoal
