// Surplus: a chunk that has more copies than it wants gives some up.
#pragma once

#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"

namespace shoal::meta {

// What could be done about it at one instant. A plain value.
struct Surplus {
  bool any = false;     // there are more copies than wanted
  bool can_go = false;  // and as many good ones as wanted are in reach: the others may go
  InstanceId instance;  // a good one that goes; none: it is enough to leave out those that are away
};

// One of a server that takes no new replicas goes first (it is being emptied), then see PickSurplus.
Surplus FindSurplus(const Chunkservers& servers, const KnownDamage& damage, ChunkId chunk,
                    const pb::ChunkRecord& record, std::string_view storage_class = {});

}  // namespace shoal::meta
