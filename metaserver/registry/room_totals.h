// RoomTotals: how much more data the whole cluster can store.
#pragma once

#include <functional>
#include <string>
#include <tuple>

#include "metaserver/registry/recent.h"

namespace shoal::meta {

// The cluster's capacity and free space, as `df` shows them.
struct FreeRoom {
  uint64_t capacity = 0, bytes = 0;  // total and free space, in bytes of file data
  uint64_t files = 0;                // how many more small files fit
};

// Computes the cluster's free space from the live servers' disk totals, and caches the results for up to a second.
// Namespace thread; owner: Chunkservers.
class RoomTotals {
 public:
  explicit RoomTotals(const ServerRegistry& registry) : registry_(registry) {}

  // Returns the space for data with `copies` replicas. Full servers are ignored if `min_copies` others have room.
  FreeRoom ForCopies(uint32_t copies, uint32_t min_copies, BootTime now) const;
  // Returns the space for cold data on the servers of its storage class: with the widest erasure code that fits, else
  // with `copies` replicas. Does not set `files`.
  FreeRoom ForCold(const PartSites& sites, PartRules rules, uint32_t copies, BootTime now) const;
  // Returns how many more bytes must be free for a tenth of the cluster's space to be free. Returns 0 while a server is
  // down but expected back. See BytesShortOfTenth.
  uint64_t ShortOfTenth(uint32_t copies, uint32_t min_copies, const std::function<bool(ServerId)>& is_gone,
                        BootTime now) const;

 private:
  FreeRoom Count(uint32_t copies, uint32_t min_copies, BootTime now) const;

  const ServerRegistry& registry_;
  Recent<FreeRoom, uint32_t> for_copies_;
  Recent<FreeRoom, std::tuple<uint32_t, uint32_t, std::string, bool, uint32_t>> for_cold_;
  Recent<uint64_t, uint32_t> short_of_tenth_;
};

}  // namespace shoal::meta
