// BlockIndex: which extents the cache has of each slice.
#pragma once

#include <functional>
#include <vector>

#include "client/disk_cache/extent.h"

namespace shoal::client {

// A hash table that needs little more memory than its extents. Those of evicted segments are not searched for: they
// leave when their bucket is next changed. Owner: BlockStore; lives on its loop. No errors.
class BlockIndex {
 public:
  BlockIndex(uint64_t cache_size, std::function<bool(uint32_t segment)> exists);

  // The oldest first. Where they overlap, the newest counts.
  std::vector<CachedExtent> Find(Slice slice) const;
  void Add(const CachedExtent& extent);
  // Removes and returns the extents that have no block that counts, if `replaced` are stored anew.
  std::vector<CachedExtent> TakeReplaced(Slice slice, BlockSet replaced);

 private:
  size_t BucketOf(Slice slice) const;

  std::vector<std::vector<CachedExtent>> buckets_;
  std::function<bool(uint32_t)> exists_;
};

}  // namespace shoal::client
