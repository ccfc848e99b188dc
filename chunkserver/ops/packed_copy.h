// Writes a small new replica from memory into a pack, a file shared by many small replicas.
#pragma once

#include <array>
#include <memory>
#include <optional>

#include "chunkserver/ops/sync_barrier.h"
#include "chunkserver/store/store.h"

namespace shoal {

// The complete content of a small replica's file, in memory.
struct PackedCopy {
  ReplicaFile::Head head;
  Buffer data;  // whole blocks, up to the last one that was written
};

// Reads `copy` from its temporary file into memory. Returns nothing if it can't go into a pack: it is too large, is an
// erasure-coded part, or has metadata that does not fit a slot. Runs on a disk thread.
Result<std::optional<PackedCopy>> ReadIfPackable(const ReplicaStore& store, Replica& copy);

// Writes `content` durably into a pack, then adds `copy` to the store. A power cut leaves the whole replica or nothing.
// Waits at `barrier`, which may be null, to share its two syncs with other copies. Reports errors to Disk::Note. The
// caller must account for the space used.
Task<Status> PublishPacked(EventLoop& loop, ReplicaStore& store, std::shared_ptr<Replica> copy,
                           const PackedCopy* content, SyncBarrier* barrier);

}  // namespace shoal
