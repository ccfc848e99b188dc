// What a metaserver keeps in memory of the file system as a whole.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/event_loop.h"

namespace shoal::meta {

// What stands in the CommitRecord, as of the last submitted batch.
struct Totals {
  int64_t inodes = 0;
  int64_t file_bytes = 0;
  int64_t chunks = 0;
};

// Of the LifeRecord: what was given under a lower incarnation than the last restore's is not of this history.
struct Life {
  uint32_t restored_incarnation = 0;  // 0: never restored
  int64_t restored_ns = 0;
  uint64_t id = 0;
  bool reconciled = true;
};

// The last server of another cluster that has come with this cluster's key, and for how long health tells of it.
struct Stranger {
  std::string text;
  SteadyTime until{};
};

}  // namespace shoal::meta
