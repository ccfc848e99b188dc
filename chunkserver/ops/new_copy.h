// A replica or part that is filled in a disk's directory for copies, and gets its name only when it is complete.
// All on `loop`; errors are the disk's, which has noted them.
#pragma once

#include <memory>

#include "chunkserver/store/store.h"
#include "common/base/event_loop.h"

namespace shoal {

// Empty, with its file open, and unknown to the store. PublishCopy must succeed, or DiscardCopy follow.
Task<Result<std::shared_ptr<Replica>>> BeginCopy(EventLoop& loop, Disk& disk, ReplicaHeader header,
                                                 DiskQueue::Priority priority);
// Durable, and in the store, when it returns.
Task<Status> PublishCopy(EventLoop& loop, ReplicaStore& store, std::shared_ptr<Replica> copy);
Task<void> DiscardCopy(EventLoop& loop, std::shared_ptr<Replica> copy);

}  // namespace shoal
