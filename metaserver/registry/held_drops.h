// HeldDrops: how long deleted chunks are kept for the metadata backup on the chunkservers, and how much space they
// take.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>

namespace shoal::meta {

// Tracks the replica deletions that are delayed for the cluster's metadata backup. If a file is replaced after the
// backup, a restore brings back the old file and not the new one, so the old data must still exist. Deleting a chunk
// that the backup may refer to therefore waits until a newer backup is complete: for ten minutes at most, and not at
// all on a server that is short of space. Times are those at which the deletions were ordered.
class HeldDrops {
 public:
  static constexpr std::chrono::nanoseconds kLongest = std::chrono::minutes(10);

  // Returns a cutoff time: the replica deletions that were ordered up to then may now go ahead. `backup_ns` is the time
  // up to which the newest metadata backup has all changes.
  static int64_t ReleasedUpTo(int64_t now_ns, int64_t backup_ns) {
    return std::max(now_ns - kLongest.count(), std::min(now_ns, backup_ns));
  }

  void Add(int64_t now_ns, uint64_t bytes) {
    if (recent_.empty() || now_ns - recent_.back().first_ns > kOneEntryNs) recent_.push_back({now_ns, 0});
    recent_.back().bytes += bytes;
    bytes_ += bytes;
  }
  void Release(int64_t up_to_ns) {
    for (; !recent_.empty() && recent_.front().first_ns <= up_to_ns; recent_.pop_front())
      bytes_ -= recent_.front().bytes;
  }
  // Returns the bytes of all replicas and parts whose deletion is delayed. Leaves out deletions ordered by an earlier
  // metaserver process.
  uint64_t bytes() const { return bytes_; }

 private:
  static constexpr int64_t kOneEntryNs = 100'000'000;
  struct Entry {
    int64_t first_ns = 0;
    uint64_t bytes = 0;
  };
  std::deque<Entry> recent_;
  uint64_t bytes_ = 0;
};

}  // namespace shoal::meta
