// Makes a new replica of a chunk with a REPLICATE request. Used by repair, the balancer and copy-on-write, among
// others.
#pragma once

#include <vector>

#include "metaserver/chunks/context.h"
#include "metaserver/recovery/builder.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Recovery;

// Describes one copy of a chunk: its source, its target and its result.
struct ReplicaCopy {
  ChunkId chunk;
  pb::ChunkRecord record;
  ChunkId into{};  // If set, the copy becomes a replica of this other chunk. Only then may `record` be erasure-coded.
  uint32_t into_version = 0;
  uint32_t source_server = 0;
  InstanceId source;
  std::vector<pb::ReplicaRecord> others;  // other live replicas, which supply blocks that are damaged in the source
  uint32_t target = 0;
  InstanceId instance;  // the new replica's instance number
  uint64_t max_bytes_per_second = 0;
  bool background = false;  // no client is waiting for this copy
  // The source is on a failed or full disk or an unusable server, so the copy must join the chunk through a recovery.
  bool rescues = false;
  uint64_t bytes = 0;   // result: the bytes copied
  bool behind = false;  // result: the copy lacks writes made while it was being copied
};

// Carries out the steps of copying a replica. Namespace thread; owner: ChunkService.
class Copier : ChunkContext {
 public:
  Copier(const ChunkContext& context, Recovery& recovery, Builder& builder)
      : ChunkContext(context), recovery_(recovery), builder_(builder) {}

  // Chooses the copy's source among the live, up-to-date replicas of `copy->record`, preferring good ones, and among
  // equals the server `preferred` (0: none). Returns false if there is no source.
  bool ChooseSource(uint32_t preferred, ReplicaCopy* copy);
  // Has the target server make the copy. On success the copy is synced, but in no chunk record yet. Fails with the
  // target's error, or with kUnavailable.
  Task<Status> MakeCopy(ReplicaCopy* copy);
  // Orders the deletion of a copy that may have been made, unless the chunk's record lists it. If the chunk's own
  // replicas have become unreadable, a finished copy is kept instead, marked as possibly outdated.
  Task<Status> DiscardCopy(const ReplicaCopy* copy);
  // Adds the copy to its chunk through a recovery: writes pause, the copy catches up, and the version rises. The
  // replica `surplus`, if set, is removed in the same step if enough others remain; with `no_space`, so are replicas on
  // full disks. Fails with kNotReady if the copy could not be brought up to date.
  Task<Status> TakeInByRecovery(const ReplicaCopy* copy, InstanceId surplus, bool no_space = false);

  // Begin and End bracket the time in which the copy is in no chunk record. Meanwhile, a comparison of its server's
  // files with the records must not treat it as a stray file.
  void Begin(const ReplicaCopy& copy) { builder_.Begin(ServerId(copy.target), copy.instance); }
  void End(const ReplicaCopy& copy) { builder_.End(copy.instance); }
  bool IsInFlight(InstanceId instance) const { return builder_.IsInFlight(instance); }
  Status CheckStillThere(const ReplicaCopy& copy) const { return builder_.CheckStillThere(copy.instance); }

 private:
  bool IsBatched(const ReplicaCopy& copy) const;
  bool IsLastInReach(const ReplicaCopy& copy, const pb::ChunkRecord& record) const;
  Task<Status> BuildFromParts(ReplicaCopy* copy);

  Recovery& recovery_;
  Builder& builder_;
};

}  // namespace shoal::meta
