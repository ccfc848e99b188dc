// The end of deleted snapshots.
#pragma once

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Passes on or frees the past records of all snapshots that are being deleted, in small batches, and then deletes their
// own records. After a crash it goes on. One at a time; namespace thread.
Task<Status> ReapSnapshots(const Namespace& ns, const AreaTable& areas, const Background& background);

}  // namespace shoal::meta
