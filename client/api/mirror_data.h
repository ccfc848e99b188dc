// The bytes of a mirror's files: compared by chunk ids, then by the checksums of blocks. Errors: the engines'.
#pragma once

#include "client/api/mirror_side.h"

namespace shoal::api_internal::mirror {

// Two regular files in snapshots that are known to be equal. Where two others still share chunks with these, they are
// equal too. A plain value; false: there are none.
struct Twins {
  InodeId original, copy;
  explicit operator bool() const { return static_cast<bool>(original); }
};

// Whether a file of `side` reads as one of the target, which has the same size.
Task<Result<bool>> HaveSameBytes(Round& round, Side& side, const Item& original, InodeId copy, Twins twins);

// Gives an open file of the target the size, bytes and holes of one of the source, and sends only the blocks that
// differ. It begins with the chunks of `seed`, a file of the target, if there is one.
Task<Status> SendBytes(Round& round, const Item& original, client::Opened& copy, InodeId seed, Twins twins);

}  // namespace shoal::api_internal::mirror
