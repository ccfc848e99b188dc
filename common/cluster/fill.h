// How full data directories are. The total size of the replicas is not enough to tell: a file system may compress them,
// or hold other files too.
#pragma once

#include <algorithm>
#include <cstdint>

namespace shoal {

// The space usage, in bytes, of one data directory or the sum of several on one file system.
struct DiskUsage {
  uint64_t capacity = 0;     // the file system's, or less by configuration
  uint64_t stored = 0;       // bytes of replicas, as the chunkserver counts them
  uint64_t fs_capacity = 0;  // 0: nothing is known of the file system
  uint64_t fs_free = 0;
  uint64_t fs_reserved = 0;  // neither used nor available

  // Converts a pb::DiskReport.
  template <typename Report>
  static DiskUsage Of(const Report& r) {
    return {r.capacity_bytes(), r.used_bytes(), r.fs_capacity_bytes(), r.fs_free_bytes(), r.fs_reserved_bytes()};
  }

  bool has_whole_file_system() const { return fs_capacity != 0 && capacity >= fs_capacity; }
  uint64_t fs_used() const { return fs_capacity - std::min(fs_capacity, fs_free + fs_reserved); }

  // Returns how much of the capacity the replicas take. If the capacity is configured below the file system's size,
  // they count uncompressed.
  uint64_t used() const { return has_whole_file_system() ? std::min(stored, fs_used()) : stored; }

  // Returns how much of the capacity is taken by files other than replicas.
  uint64_t other() const {
    return has_whole_file_system() ? fs_used() - used() : filled() - std::min(filled(), stored);
  }

  // Returns how much of the capacity is full, with replicas or other files. For a whole file system, this is the
  // fraction that df(1) shows.
  uint64_t filled() const {
    if (!has_whole_file_system()) {
      const uint64_t unused = capacity - std::min(capacity, stored);
      return capacity - (fs_capacity ? std::min(unused, fs_free) : unused);
    }
    if (fs_free == 0) return capacity;
    return static_cast<uint64_t>(__uint128_t{capacity} * fs_used() / (__uint128_t{fs_used()} + fs_free));
  }
};

// Returns the filled bytes in the status of a cluster, server or disk. Older metaservers lack that field, so it falls
// back to the bytes of replicas.
template <typename Message>
uint64_t FilledBytes(const Message& status) {
  return status.has_filled_bytes() ? status.filled_bytes() : status.used_bytes();
}

}  // namespace shoal
