// DiskJob: one request on its way through a DiskQueue.
#pragma once

#include "chunkserver/replica/requester.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal {

struct DiskAccount;

// A disk request. A client's read or write waits in its chunk's queue, then in its client's queue, and then runs on a
// disk thread. Owned by the DiskQueue.
struct DiskJob {
  enum class Access { kExclusive, kRead, kSync };

  Requester requester;
  Access access = Access::kExclusive;
  bool background = false;
  ChunkId chunk{};
  Callback work{};
  std::chrono::steady_clock::time_point entered{};  // when the job joined its chunk's queue

  // DiskScheduler uses the remaining fields to charge the job's disk time to its client.
  DiskAccount* account = nullptr;
  std::chrono::steady_clock::time_point started{};
  Duration clock_at_start{}, prepaid{};
};

}  // namespace shoal
