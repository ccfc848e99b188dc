// Frees the records of deleted snapshots.
#pragma once

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// For each snapshot that is being deleted, moves the old record versions that it stores to an older snapshot that needs
// them, or frees them, in small batches. Then deletes the snapshot's own record. A call after a crash resumes the work.
// Only one call may run at a time; namespace thread.
Task<Status> ReapSnapshots(const Namespace& ns, const AreaTable& areas, const Background& background);

}  // namespace shoal::meta
