// Creates a replica or part in a disk's temporary directory, and moves it into place only when it is complete. Call
// these functions on `loop`. Disk errors that they return have already been reported to Disk::Note.
#pragma once

#include <memory>

#include "chunkserver/store/store.h"
#include "common/base/event_loop.h"

namespace shoal {

// Creates an empty, open replica that is not in the store yet. Unless PublishCopy later succeeds, the caller must call
// DiscardCopy.
Task<Result<std::shared_ptr<Replica>>> BeginCopy(EventLoop& loop, Disk& disk, ReplicaHeader header,
                                                 DiskQueue::Priority priority);
// Makes `copy` durable and adds it to the store.
Task<Status> PublishCopy(EventLoop& loop, ReplicaStore& store, std::shared_ptr<Replica> copy);
Task<void> DiscardCopy(EventLoop& loop, std::shared_ptr<Replica> copy);

}  // namespace shoal
