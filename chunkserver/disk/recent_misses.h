// RecentMisses: the regions of a disk in which small reads have lately missed the page cache.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>

#include "common/base/checksum.h"
#include "common/base/ids.h"

namespace shoal {

// A region that is missed twice within about kRemembered misses is worth reading as a whole: a database that starts
// has its pages in memory after a few reads of each region, not after one for each page. The more data the reads are
// spread over, the rarer that gets, so little is read in vain of what would not fit into memory anyway.
// Owner: the Disk. Any thread. No errors.
class RecentMisses {
 public:
  static constexpr size_t kRemembered = 1024;

  // Notes a miss. True: it is the second one, and both are forgotten.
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
