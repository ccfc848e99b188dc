// Checks whether a chunkserver's failure to sync has left any chunk without a durable replica.
#pragma once

#include <set>

#include "metaserver/registry/damage.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// Returns true if each chunk on server `failed` that may have unsynced data has a good replica on one of the servers in
// `synced`. May scan all chunks of `failed`. `synced` must outlive the task. Namespace thread.
Task<Result<bool>> IsSyncedElsewhere(Driver& driver, Store& store, const KnownDamage& damage, ServerId failed,
                                     const std::set<ServerId>* synced);

}  // namespace shoal::meta
