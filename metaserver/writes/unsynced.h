// UnsyncedIndex: remembers which chunks of a file an fsync has to check.
#pragma once

#include <set>
#include <unordered_map>

#include "common/base/ids.h"

namespace shoal::meta {

// For each inode, the indices of the chunks whose data may not be synced on all replicas yet. This is only a cache of
// the `unsynced` flags in the chunk records. An inode's list is either complete or absent; if absent, it must be loaded
// from those records. Namespace thread; owner: DataOps.
class UnsyncedIndex {
 public:
  // Returns the indices of the inode's unsynced chunks, or null if they are not cached. To load them, call BeginLoad,
  // Marked for each, and EndLoad.
  const std::set<uint64_t>* Find(InodeId id) const;
  // Notes that the inode's chunk at `index` is unsynced. Does nothing if the inode is neither cached nor being loaded,
  // unless `fresh` is set. `fresh` means that the file has no other chunk, so its list is complete without loading.
  void Marked(InodeId id, uint64_t index, bool fresh);
  void Cleared(InodeId id, uint64_t index);
  void BeginLoad(InodeId id);
  void EndLoad(InodeId id, bool ok);
  void Forget(InodeId id) { inodes_.erase(id); }

 private:
  struct Entry {
    std::set<uint64_t> indices;
    int loading = 0;
  };
  static constexpr size_t kMaxInodes = 200000;
  std::unordered_map<InodeId, Entry> inodes_;
};

}  // namespace shoal::meta
