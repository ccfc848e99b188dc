// RoomTotals: how much the whole cluster can still take.
#pragma once

#include <functional>
#include <string>
#include <tuple>

#include "metaserver/registry/recent.h"

namespace shoal::meta {

// What `df` shows. A plain value.
struct FreeRoom {
  uint64_t capacity = 0, bytes = 0;  // of file data
  uint64_t files = 0;                // of any size
};

// Computes from the sums of the live servers, as often as Freshness says. Namespace thread; owner: Chunkservers.
class RoomTotals {
 public:
  explicit RoomTotals(const ServerRegistry& registry) : registry_(registry) {}

  // With so many copies. A full server counts as little as a dead one, while `min_copies` others have room.
  FreeRoom ForCopies(uint32_t copies, uint32_t min_copies, BootTime now) const;
  // For cold data, on the servers of its class: in the widest shape that fits, else as `copies` replicas. `files` is
  // not set.
  FreeRoom ForCold(const PartSites& sites, PartRules rules, uint32_t copies, BootTime now) const;
  // See BytesShortOfTenth. 0 while a server is away that is not gone.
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
