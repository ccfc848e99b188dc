// RecentMisses: the regions of a disk in which small reads have lately missed the page cache.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>

#include "common/base/checksum.h"
#include "common/base/ids.h"

namespace shoal {

// Detects regions that miss the page cache twice within about kRemembered misses, and so are worth reading whole. A
// starting database then warms the cache with a few reads per region instead of one per page. Repeats get rarer as
// reads spread over more data, so little is wasted on data too large to cache. Owned by the Disk. Thread-safe.
class RecentMisses {
 public:
  static constexpr size_t kRemembered = 1024;

  // Records a page cache miss. Returns true if the region also missed recently, and then forgets both misses.
  bool Repeats(ChunkId chunk, uint32_t region) {
    const uint64_t name = Checksum(&region, sizeof region, chunk.value) | 1;
    std::atomic<uint64_t>& place = missed_[(name >> 1) % kRemembered];
    if (place.exchange(name) != name) return false;
    place = 0;
    return true;
  }

 private:
  std::array<std::atomic<uint64_t>, kRemembered> missed_{};
};

}  // namespace shoal
