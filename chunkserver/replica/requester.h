// Requester: the client on whose behalf a disk request runs.
#pragma once

#include <compare>
#include <cstdint>

namespace shoal {

// Identifies a client for the fair sharing of disk time. The default value stands for the cluster's own work, such as
// recoveries, repairs and checks.
struct Requester {
  uint64_t key = 0;      // the client's access key: 1 for the cluster key, higher for a client key
  uint64_t machine = 0;  // identifies the machine among those that use the key
  uint64_t client = 0;   // identifies the mount or program on that machine

  bool is_client() const { return key != 0; }
  auto operator<=>(const Requester&) const = default;
};

}  // namespace shoal
