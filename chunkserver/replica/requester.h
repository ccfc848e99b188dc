// Requester: for whom a disk works.
#pragma once

#include <compare>
#include <cstdint>

namespace shoal {

// A client, as disks tell it from others when they share their time. The default is the cluster itself: recoveries,
// repairs and checks. A plain value.
struct Requester {
  uint64_t key = 0;      // 1: the cluster key; above: a client key
  uint64_t machine = 0;  // among those that use the key
  uint64_t client = 0;   // among the machine's mounts and programs

  bool is_client() const { return key != 0; }
  auto operator<=>(const Requester&) const = default;
};

}  // namespace shoal
