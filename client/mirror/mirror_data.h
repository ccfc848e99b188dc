// The bytes of a mirror's files: compared by chunk ids, then by the checksums of blocks. Errors: the engines'.
#pragma once

#include "client/mirror/mirror_side.h"

namespace shoal::api_internal::mirror {

// Two regular files in snapshots that are known to be equal. Where two others still share chunks with these, they are
// equal too. A plain value; false: there are none.
struct Baseline {
  InodeId original, copy;
  explicit operator bool() const { return static_cast<bool>(original); }
};

// The chunks of a file that have data. A plain value.
struct ChunkMap {
  uint64_t size = 0;
  std::map<uint64_t, uint64_t> ids;  // by index

  // The id and the length in use; zeros for a hole.
  std::pair<uint64_t, uint64_t> At(uint64_t index) const {
    const auto found = ids.find(index);
    if (found == ids.end()) return {};
    return {found->second, std::min(size - index * kChunkSize, kChunkSize)};
  }
};

// Empty without a file.
Task<Result<ChunkMap>> MapChunks(Side& side, InodeId file);

// Whether a file of `side` reads as one of the target, which has the same size.
Task<Result<bool>> HaveSameBytes(Round& round, Side& side, const Item& original, InodeId copy, Baseline baseline);

// Gives an open file of the target the size, bytes and holes of one of the source, and sends only the blocks that
// differ. It begins with the chunks of `seed`, a file of the target, if there is one, but for those that are damaged.
Task<Status> SendBytes(Round& round, const Item& original, client::Opened& copy, InodeId seed, Baseline baseline);

}  // namespace shoal::api_internal::mirror
