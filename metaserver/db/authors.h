// How an inode's record shows a presumed write: one that the metaserver assumes because a client died while it could
// overwrite the file (metaserver/writes/overwriters.h).
#pragma once

#include <cstdint>

#include "common/proto/record.pb.h"

namespace shoal::meta {

// Returns the author to store in an inode for a write that a dead client is only presumed to have made. This is the
// complement of the client's Session::author, which an older metaserver takes for some other client.
constexpr uint64_t PresumedAuthor(uint64_t author) { return ~author; }

// Returns whether the inode's latest change is attributed to `author`.
inline bool HasLastAuthor(const pb::InodeRecord& inode, uint64_t author) {
  return inode.author() == author && inode.authored_to() == inode.change();
}

}  // namespace shoal::meta
