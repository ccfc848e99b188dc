// How full data directories are. The total size of the replicas is not enough to tell: a file system may compress them,
// or hold other files too.
#pragma once

#include <algorithm>
#include <cstdint>

namespace shoal {

// The space usage, in bytes, of one data directory or the sum of several on one file system.
struct DiskUsage {
  uint64_t capacity = 0;     // space that may be used: the file system's size, or a lower configured limit
  uint64_t stored = 0;       // total size of the replicas, before any compression by the file system
  uint64_t fs_capacity = 0;  // size of the underlying file system; 0 if unknown
  uint64_t fs_free = 0;
  uint64_t fs_reserved = 0;  // unused space of the file system that is not available to the chunkserver

  // Converts a pb::DiskReport.
  template <typename Report>
  static DiskUsage Of(const Report& r) {
    return {r.capacity_bytes(), r.used_bytes(), r.fs_capacity_bytes(), r.fs_free_bytes(), r.fs_reserved_bytes()};
  }

  bool has_whole_file_system() const { return fs_capacity != 0 && capacity >= fs_capacity; }
  uint64_t fs_used() const { return fs_capacity - std::min(fs_capacity, fs_free + fs_reserved); }

  // Returns the bytes that the replicas take up. If `capacity` is the whole file system, this is at most the file
  // system's used space, which reflects compression. Otherwise it is their uncompressed size.
  uint64_t used() const { return has_whole_file_system() ? std::min(stored, fs_used()) : stored; }

  // Returns how much of the capacity is taken by files other than replicas.
  uint64_t other() const {
    return has_whole_file_system() ? fs_used() - used() : filled() - std::min(filled(), stored);
  }

  // Returns how many bytes of `capacity` are taken, by replicas or other files. If `capacity` is the whole file system,
  // filled() / capacity is the Use% of df(1).
  uint64_t filled() const {
    if (!has_whole_file_system()) {
      const uint64_t unused = capacity - std::min(capacity, stored);
      return capacity - (fs_capacity ? std::min(unused, fs_free) : unused);
    }
    if (fs_free == 0) return capacity;
    return static_cast<uint64_t>(__uint128_t{capacity} * fs_used() / (__uint128_t{fs_used()} + fs_free));
  }
};

// Returns the bytes taken by replicas and other files, from the status of a cluster, server or disk. If the status
// lacks that figure, returns the bytes of replicas alone.
template <typename Message>
uint64_t FilledBytes(const Message& status) {
  return status.has_filled_bytes() ? status.filled_bytes() : status.used_bytes();
}

}  // namespace shoal
