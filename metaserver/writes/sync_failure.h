// Whether a chunkserver's failure to sync has cost anything.
#pragma once

#include <set>

#include "metaserver/registry/damage.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// Whether each chunk of `failed` that may have unsynced data has a good replica on one of the servers that have
// `synced`. Goes through all its chunks. Namespace thread; `synced` lives until the end.
Task<Result<bool>> IsSyncedElsewhere(Driver& driver, Store& store, const KnownDamage& damage, ServerId failed,
                                     const std::set<ServerId>* synced);

}  // namespace shoal::meta
