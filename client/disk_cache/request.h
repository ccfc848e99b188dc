// What `shoal cache` asks of a DiskCache, and what it is told.
#pragma once

#include <cstdint>

namespace shoal::client {

// One short step through a file. A plain value.
struct CacheRequest {
  enum class Action {
    kShow,    // counts what the index has, current or not
    kVerify,  // reads the cached blocks, and counts those that match their checksums
    kWarm,    // as kVerify, and fetches the others
    kDrop,
    kDropAll,  // of all files
  };
  Action action = Action::kShow;
  uint64_t offset = 0;  // a multiple of 1 MiB
  // Of kWarm, by WallClock: it replaces nothing that was used since, so a set that is too large keeps its beginning.
  int64_t began_ns = 0;
  bool privileged = false;  // else kWarm also spares what was used in the last hour
};

// A plain value. All in bytes of the file.
struct CacheReport {
  uint64_t end = 0;  // of the step, where the next one begins
  uint64_t file_size = 0;
  uint64_t cached = 0;   // after the step, with the holes; of kDrop: before it, without them
  uint64_t fetched = 0;  // from the chunkservers
};

}  // namespace shoal::client
