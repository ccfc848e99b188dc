// A small new replica goes from memory into a pack.
#pragma once

#include <array>
#include <memory>
#include <optional>

#include "chunkserver/ops/sync_barrier.h"
#include "chunkserver/store/store.h"

namespace shoal {

// All that the replica's file would hold. A plain value.
struct PackedCopy {
  ReplicaFile::Head head;
  Buffer data;  // whole blocks, up to the last one that was written
};

// On a disk thread: a copy that was made in a file of its own. Nothing: it is not small, or does not fit a slot.
Result<std::optional<PackedCopy>> ReadIfPackable(const ReplicaStore& store, Replica& copy);

// Durable, and in the store, when it returns; a power cut before leaves nothing or all. `copy` is unknown to the store
// until then. Its two syncs are shared at `barrier`, which may be null. The disk has noted any error, and the caller
// accounts for the space.
Task<Status> PublishPacked(EventLoop& loop, ReplicaStore& store, std::shared_ptr<Replica> copy,
                           const PackedCopy* content, SyncBarrier* barrier);

}  // namespace shoal
