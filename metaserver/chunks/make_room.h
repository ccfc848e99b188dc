// What is done for a writer whose chain has failed, or is short of something.
#pragma once

#include "metaserver/chunks/recovery.h"

namespace shoal::meta {

// A recovery, for the `reason` that the writer was told. kNoSpace: the full members are left out; where fewer than
// min-copies would be left, another server gets a copy first. kOverloaded: nothing is done unless a member can't open
// files. Success: the writer is to try again, and may have to ask once more.
// Namespace thread. Errors: those of WhyNoRoom and of Recovery; kNotReady when the copy failed.
Task<Status> RecoverForWriter(ChunkState& state, RecoveryRequest request, ErrorCode reason);

}  // namespace shoal::meta
