// Keeps a client within the root of its key (namespace/key_root.h).
#pragma once

#include "metaserver/txn/call.h"

namespace shoal::meta {

// At the beginning of an operation whose caller has a root: all inodes and snapshots that the request names must be
// within it. What is outside gets the same error as what does not exist: kStale, or kNotFound for the directory of a
// name. kAccessDenied: the root is gone. Afterwards the view reads the caller's snapshot.
Status CheckConfined(View& view, pb::Method method, Call& call);

}  // namespace shoal::meta
