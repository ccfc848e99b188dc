// What is done for a writer whose chain has failed, or is short of something.
#pragma once

#include "metaserver/chunks/context.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Copier;

// Namespace thread; owner: ChunkService.
class RoomMaker : ChunkContext {
 public:
  RoomMaker(const ChunkContext& context, Recovery& recovery, Copier& copier)
      : ChunkContext(context), recovery_(recovery), copier_(copier) {}

  // A recovery, for the `reason` that the writer was told. kNoSpace: the full members are left out; where fewer than
  // min-copies would be left, another server gets a copy first. kOverloaded: nothing is done unless a member can't open
  // files. Success: the writer is to try again, and may have to ask once more.
  // Errors: those of WhyNoRoom and of Recovery; kNotReady when the copy failed.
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
