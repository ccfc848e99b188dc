// HeldDrops: how long deleted chunks are kept for the cluster's backup, and how much space they take.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>

namespace shoal::meta {

// A restore brings a deleted file's name back, but not the file that has replaced it. So the order to drop a chunk that
// the backup may name waits until a newer backup is complete. It waits ten minutes at most, and not at all on a server
// that is short of room. Times are those of the orders.
class HeldDrops {
 public:
  static constexpr std::chrono::nanoseconds kLongest = std::chrono::minutes(10);

  // The orders up to this time wait no longer. `backup_ns`: the newest backup has all changes up to then.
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
  // Of all replicas and parts. Those that an earlier metaserver has held are not counted.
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
