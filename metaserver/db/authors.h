// How an inode's record shows a presumed write (metaserver/writes/overwriters.h).
#pragma once

#include <cstdint>

#include "common/proto/record.pb.h"

namespace shoal::meta {

// The record has the complement of the client's Session::author, which an older metaserver takes for a stranger.
constexpr uint64_t PresumedAuthor(uint64_t author) { return ~author; }

// Whether the record's last change is credited to this author.
inline bool HasLastAuthor(const pb::InodeRecord& inode, uint64_t author) {
  return inode.author() == author && inode.authored_to() == inode.change();
}

}  // namespace shoal::meta
