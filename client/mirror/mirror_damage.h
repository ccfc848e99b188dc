// What a side of a mirror can't read, as far as its metaserver knows. On the round's loop. Errors: the engine's.
#pragma once

#include "client/mirror/mirror_side.h"

namespace shoal::api_internal::mirror {

// Sets Side::damage for a live directory. That takes one call while the whole cluster can read everything. With a
// client key it finds nothing. At the target, a chunk also counts while it is not known whether it can be repaired.
Task<Status> FindDamage(Round& round, Side& side, InodeId directory);

// Where a file is damaged, its older version counts as damaged too: a chunk that was copied for a write has the bad
// blocks of its original.
Task<Status> SuspectOlder(Side& side, InodeId file, InodeId older);

// Of a file, live or in a snapshot.
Task<Result<bool>> IsChunkDamaged(Side& side, InodeId file, uint64_t index);

}  // namespace shoal::api_internal::mirror
