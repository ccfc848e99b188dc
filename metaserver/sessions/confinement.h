// Confines a client to the root directory of its key (namespace/key_root.h).
#pragma once

#include "metaserver/txn/call.h"

namespace shoal::meta {

// Checks that all inodes and snapshots that the request names are within the root directory of the caller's key. Call
// it at the start of the operation. Anything outside fails as if it did not exist: with kStale, or kNotFound for the
// directory of a name. Fails with kAccessDenied if the root is gone. On success, `view` reads the caller's snapshot.
Status CheckConfined(View& view, pb::Method method, Call& call);

}  // namespace shoal::meta
