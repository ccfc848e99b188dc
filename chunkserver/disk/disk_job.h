// DiskJob: one request on its way through a DiskQueue.
#pragma once

#include "chunkserver/replica/requester.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal {

struct DiskAccount;

// Moved from the list of its chunk to that of its client, and then to a thread. Owner: the DiskQueue.
struct DiskJob {
  enum class Access { kExclusive, kRead, kSync };

  Requester requester;
  Access access = Access::kExclusive;
  bool background = false;
  ChunkId chunk{};
  Callback work{};
  std::chrono::steady_clock::time_point entered{};  // its chunk's line

  // Of DiskScheduler.
  DiskAccount* account = nullptr;
  std::chrono::steady_clock::time_point started{};
  Duration clock_at_start{}, prepaid{};
};

}  // namespace shoal
