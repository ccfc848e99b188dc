// Making batches: used by the driver, and by the few that write below it.
#pragma once

#include "metaserver/db/keys.h"
#include "metaserver/db/store.h"

namespace leveldb {
class WriteBatch;
}

namespace shoal::meta {

struct MetaContext;

// Adds the CommitRecord (with context.totals) and submits. The caller has brought the store up to date, or the
// records are none that it caches.
TxnId SubmitBatch(MetaContext& context, leveldb::WriteBatch* batch, bool patient = false);

}  // namespace shoal::meta
