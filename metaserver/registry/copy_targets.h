// Where a shared or coded chunk is copied before it is written.
#pragma once

#include <string_view>
#include <vector>

#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

// Up to `copies` servers with room for all of `old`, at least min-copies. Those of `storage_class` come first, and
// among them those that have a replica. Errors: kNoSpace, kNotEnoughServers.
Result<std::vector<ServerId>> ChooseCopyTargets(Chunkservers& servers, const pb::ChunkRecord& old, uint32_t copies,
                                                std::string_view storage_class);

}  // namespace shoal::meta
