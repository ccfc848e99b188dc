// Finds the data that a mirror's source or target can't read, as far as its metaserver knows. Call these on the round's
// loop. Errors: the engine's.
#pragma once

#include "client/mirror/mirror_side.h"

namespace shoal::api_internal::mirror {

// Fills `side.damage` with the unreadable files and chunks below a live directory. Takes a single request if the whole
// cluster is healthy. Finds nothing with a client key, which lacks the right to query cluster health. For the mirror's
// target, it also includes damaged chunks that repair might still restore.
Task<Status> FindDamage(Round& round, Side& side, InodeId directory);

// For each damaged chunk of `file`, marks the chunk at the same index of its earlier version `older` as damaged too:
// copy-on-write copies bad blocks, so the damage may have come from there.
Task<Status> SuspectOlder(Side& side, InodeId file, InodeId older);

// Returns whether chunk `index` of a file, live or in a snapshot, is listed in `side.damage`.
Task<Result<bool>> IsChunkDamaged(Side& side, InodeId file, uint64_t index);

}  // namespace shoal::api_internal::mirror
