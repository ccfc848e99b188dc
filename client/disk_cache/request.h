// The requests that `shoal cache` sends to a DiskCache, and their results.
#pragma once

#include <cstdint>

namespace shoal::client {

// One step of a `shoal cache` command. It covers a short range of one file, from `offset` on.
struct CacheRequest {
  enum class Action {
    kShow,    // counts the cached blocks without checking that they are current
    kVerify,  // reads the cached blocks, and counts those that match their checksums
    kWarm,    // reads and checks the cached blocks, and fetches the missing or outdated ones
    kDrop,
    kDropAll,  // removes the cached blocks of all files
  };
  Action action = Action::kShow;
  uint64_t offset = 0;  // a multiple of 1 MiB
  // For kWarm: the wall-clock time when the command began. Nothing used since then is evicted, so if the files don't
  // all fit, the first ones stay cached.
  int64_t began_ns = 0;
  bool privileged = false;  // If false, kWarm may not evict blocks that were used in the last hour.
};

// The result of one step of a `shoal cache` command. All fields are in bytes.
struct CacheReport {
  uint64_t end = 0;  // the offset at which the next step begins
  uint64_t file_size = 0;
  // The file's bytes that are cached after the step, counting holes as cached. For kDrop, those that were cached before
  // the step, not counting holes. For kDropAll, the disk space that the whole cache took.
  uint64_t cached = 0;
  uint64_t fetched = 0;  // from the chunkservers
};

}  // namespace shoal::client
