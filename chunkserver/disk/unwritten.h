// Unwritten: decides when a replica's dirty pages should be written to the disk.
#pragma once

#include <list>
#include <optional>

#include "common/base/ids.h"
#include "common/base/mutex.h"

namespace shoal {

// Counts the bytes written to each replica that may still be only in the page cache. Kernel write-back bypasses the
// disk's fair scheduling. So while other clients read from a slow disk, writers flush that data in their own disk time,
// in batches large enough to be worth a seek. Owned by the Disk. Thread-safe.
class Unwritten {
 public:
  using Name = std::pair<ChunkId, InstanceId>;
  static constexpr uint64_t kPerReplica = 16 << 20, kPerDisk = 128 << 20;
  // A shorter range counts as this many bytes, as it costs a seek.
  static constexpr uint64_t kLeastPerRange = 256 << 10;

  // Counts a write of `bytes` in `ranges` separate ranges to replica `name`. May return a replica that the caller must
  // flush, whose count is then reset: `name` if its count has reached kPerReplica, or else the replica that has waited
  // longest if the disk's total exceeds kPerDisk.
  std::optional<Name> Add(Name name, uint64_t bytes, size_t ranges);

 private:
  struct Entry {
    Name name;
    uint64_t bytes = 0;
  };
  Mutex mutex_;
  // Oldest first; the length is bounded by kPerDisk / kLeastPerRange.
  std::list<Entry> entries_ SHOAL_GUARDED_BY(mutex_);
  uint64_t bytes_ SHOAL_GUARDED_BY(mutex_) = 0;
};

}  // namespace shoal
