// How an inode's record shows a presumed write: one that the metaserver assumes because a client died while it could
// overwrite the file (metaserver/writes/overwriters.h).
#pragma once

#include <cstdint>

#include "common/proto/record.pb.h"

namespace shoal::meta {

// Returns the client id to store as an inode's last author when a client has died while it could overwrite the file, so
// that a write must be presumed. It is the bitwise complement of the client's id (Session::author), so an older
// metaserver simply sees a write by some other client.
constexpr uint64_t PresumedAuthor(uint64_t author) { return ~author; }

// Returns whether the inode's latest change is attributed to `author`.
inline bool HasLastAuthor(const pb::InodeRecord& inode, uint64_t author) {
  return inode.author() == author && inode.authored_to() == inode.change();
}

}  // namespace shoal::meta
