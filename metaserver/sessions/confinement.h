// Confines a client to the root directory of its key (namespace/key_root.h).
#pragma once

#include "metaserver/txn/call.h"

namespace shoal::meta {

// Checks that the inodes and snapshots that the request names are within the root directory of the caller's key; a few
// requests, such as an unlock, are exempt. Call it at the start of the operation. Anything outside fails as if it did
// not exist: with kStale, or kNotFound for the directory of a name. Fails with kAccessDenied if the root of an issued
// key is gone. On success, `view` reads the caller's snapshot.
Status CheckConfined(View& view, pb::Method method, Call& call);

}  // namespace shoal::meta
