// Chooses the servers to which a shared or erasure-coded chunk is copied before it is written.
#pragma once

#include <string_view>
#include <vector>

#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

// Returns up to `copies` servers, and at least the minimum that a write needs, with room for all of the chunk `old`.
// Prefers servers of `storage_class`, and among them those that have a replica of `old`. Errors: kNoSpace,
// kNotEnoughServers.
Result<std::vector<ServerId>> ChooseCopyTargets(Chunkservers& servers, const pb::ChunkRecord& old, uint32_t copies,
                                                std::string_view storage_class);

}  // namespace shoal::meta
