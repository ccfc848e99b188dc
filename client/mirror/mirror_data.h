// The bytes of a mirror's files: compared by chunk ids, then by the checksums of blocks. Errors: the engines'.
#pragma once

#include "client/mirror/mirror_side.h"

namespace shoal::api_internal::mirror {

// A regular file and its copy, both in snapshots and known to be equal. Where a newer original and a newer copy both
// still use these files' chunks, they are equal too and need not be compared. Converts to false if unset.
struct Baseline {
  InodeId original, copy;
  explicit operator bool() const { return static_cast<bool>(original); }
};

// A file's size, and the ids of its chunks that have data.
struct ChunkMap {
  uint64_t size = 0;
  std::map<uint64_t, uint64_t> ids;  // by index

  // Returns the id of chunk `index` and how many of its bytes lie within the file; both 0 for a hole.
  std::pair<uint64_t, uint64_t> At(uint64_t index) const {
    const auto found = ids.find(index);
    if (found == ids.end()) return {};
    return {found->second, std::min(size - index * kChunkSize, kChunkSize)};
  }
};

// Returns the chunks of `file`, or an empty map if `file` is a null id.
Task<Result<ChunkMap>> MapChunks(Side& side, InodeId file);

// Returns whether `original`, a file of `side`, has the same bytes as the target's `copy`. Their sizes must be equal.
Task<Result<bool>> HaveSameBytes(Round& round, Side& side, const Item& original, InodeId copy, Baseline baseline);

// Gives `copy`, an open file of the target, the size, bytes and holes of the source's `original`, sending only the
// blocks that differ. If `seed` names a file of the target, first clones its undamaged chunks into `copy`.
Task<Status> SendBytes(Round& round, const Item& original, client::Opened& copy, InodeId seed, Baseline baseline);

}  // namespace shoal::api_internal::mirror
