// RoomMaker: helps a writing client whose chain of chunkservers has failed, or has run out of disk space or file
// descriptors.
#pragma once

#include "metaserver/chunks/context.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Copier;

// Recovers a chunk after a failed write, moving it off full servers if needed. Namespace thread; owner: ChunkService.
class RoomMaker : ChunkContext {
 public:
  RoomMaker(const ChunkContext& context, Recovery& recovery, Copier& copier)
      : ChunkContext(context), recovery_(recovery), copier_(copier) {}

  // Runs a chunk recovery (which makes the replicas equal under a new version) after a write failed with `reason`.
  // - kNoSpace: excludes the replicas on full servers. If fewer than min-copies would remain, first copies the chunk to
  //   another server.
  // - kOverloaded: does nothing unless a replica's server can't open files.
  // On success the client should retry the write, and may have to ask for another recovery. The errors include those of
  // WhyNoRoom and Recovery, kNoSpace if no other server has room, and kNotReady if the copy failed.
  Task<Status> RecoverForWriter(RecoveryRequest request, ErrorCode reason);

 private:
  Task<Result<pb::ChunkRecord>> RecordOfChunk(ChunkId chunk);
  Status CheckWorthTrying(const pb::ChunkRecord& record);
  Task<Status> CopyToSpare(ChunkId chunk);
  Task<Status> MakeRoom(RecoveryRequest request);

  Recovery& recovery_;
  Copier& copier_;
};

}  // namespace shoal::meta
