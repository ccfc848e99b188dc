// What the metaserver has yet to learn before it may say that all is well (common/cluster/certainty.h).
#pragma once

#include "common/cluster/certainty.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"

namespace shoal::meta {

// Namespace thread.
inline Unexamined KnowledgeOf(const Chunkservers& servers, const KnownDamage& damage) {
  Unexamined left{.records = damage.loading};
  for (const auto& [id, entry] : servers.registry().all())
    left.servers += !HasReported(entry) && servers.IsLive(id.value);
  return left;
}

}  // namespace shoal::meta
