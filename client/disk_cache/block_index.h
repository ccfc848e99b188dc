// BlockIndex: maps each slice (1 MiB of a chunk) to the runs of its blocks that are in the disk cache.
#pragma once

#include <functional>
#include <vector>

#include "client/disk_cache/extent.h"

namespace shoal::client {

// A compact hash table of the disk cache's extents (runs of cached blocks). Evicting a segment file does not update the
// table: Find skips that file's extents, and TakeReplaced erases them from the bucket that it visits.
// Owner: BlockStore; lives on its loop. No errors.
class BlockIndex {
 public:
  BlockIndex(uint64_t cache_size, std::function<bool(uint32_t segment)> exists);

  // Returns the slice's cached extents, oldest first. Where they overlap, the newest one has the valid blocks.
  std::vector<CachedExtent> Find(Slice slice) const;
  void Add(const CachedExtent& extent);
  // Removes and returns the slice's extents (runs of cached blocks) that become useless when the blocks `replaced` are
  // stored again: those whose blocks are all in `replaced` or in newer extents.
  std::vector<CachedExtent> TakeReplaced(Slice slice, BlockSet replaced);

 private:
  size_t BucketOf(Slice slice) const;

  std::vector<std::vector<CachedExtent>> buckets_;
  std::function<bool(uint32_t)> exists_;
};

}  // namespace shoal::client
