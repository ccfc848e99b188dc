// An inode's replica count and storage policy, and whether it inherited them from its directory.
#pragma once

#include <algorithm>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Returns how many replicas the file's new chunks get. `default_copies` is the root directory's setting.
inline uint32_t CopiesOf(const pb::InodeRecord& inode, uint32_t default_copies) {
  return std::max(1u, inode.copies() ? inode.copies() : default_copies);
}

// Returns the replica count and storage policy of a file or, for a directory, of new files in it.
pb::Storage StorageOf(const View& view, const pb::InodeRecord& inode);

// The replica count and policy that were set on an inode itself, rather than inherited.
struct OwnStorage {
  std::optional<uint32_t> copies, policy;
  void ApplyTo(pb::InodeRecord* inode) const;
};
// Returns the settings in which `inode` differed from its directory in the snapshot that `view` reads.
Result<OwnStorage> OwnStorageInSnapshot(View& view, const pb::InodeRecord& inode);

}  // namespace shoal::meta
