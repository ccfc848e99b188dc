// The information that the metaserver still lacks before it may report the cluster as healthy
// (common/cluster/certainty.h).
#pragma once

#include "common/cluster/certainty.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"

namespace shoal::meta {

// Returns whether the repair records are still loading, and how many live chunkservers have not yet reported their
// replicas. Call on the namespace thread.
inline Unexamined KnowledgeOf(const Chunkservers& servers, const KnownDamage& damage) {
  Unexamined left{.records = damage.loading};
  for (const auto& [id, entry] : servers.registry().all())
    left.servers += !HasReported(entry) && servers.IsLive(id.value);
  return left;
}

}  // namespace shoal::meta
