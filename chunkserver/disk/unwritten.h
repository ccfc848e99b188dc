// Unwritten: which replica's writes should leave the page cache now.
#pragma once

#include <list>
#include <mutex>
#include <optional>

#include "common/base/ids.h"

namespace shoal {

// A write into the page cache takes no disk time, and its write-back waits for nobody's turn. So while others read, a
// writer sends its bytes to the disk itself, in pieces that are large enough to be worth their seek. This counts the
// bytes. Owner: the Disk. Any thread. No errors.
class Unwritten {
 public:
  using Name = std::pair<ChunkId, InstanceId>;
  static constexpr uint64_t kPerReplica = 16 << 20, kPerDisk = 128 << 20;
  static constexpr uint64_t kLeastPerRange = 256 << 10;  // for its seek

  // Counts a write. The replica that is given must be written out, and is forgotten.
  std::optional<Name> Add(Name name, uint64_t bytes, size_t ranges);

 private:
  struct Entry {
    Name name;
    uint64_t bytes = 0;
  };
  std::mutex mutex_;          // guards what follows
  std::list<Entry> entries_;  // the oldest first; kPerDisk / kLeastPerRange at most
  uint64_t bytes_ = 0;
};

}  // namespace shoal
