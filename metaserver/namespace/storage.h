// The number of copies and the policy of an inode, and whether it has them from its directory.
#pragma once

#include <algorithm>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// How many copies the new chunks of a file get. `default_copies`: the root's.
inline uint32_t CopiesOf(const pb::InodeRecord& inode, uint32_t default_copies) {
  return std::max(1u, inode.copies() ? inode.copies() : default_copies);
}

// Of a file, or of the files that are made in a directory.
pb::Storage StorageOf(const View& view, const pb::InodeRecord& inode);

// What was set for one inode alone. A plain value.
struct OwnStorage {
  std::optional<uint32_t> copies, policy;
  void ApplyTo(pb::InodeRecord* inode) const;
};
// Part of an operation that reads a snapshot: where the inode differed from its directory then.
Result<OwnStorage> OwnStorageInSnapshot(View& view, const pb::InodeRecord& inode);

}  // namespace shoal::meta
