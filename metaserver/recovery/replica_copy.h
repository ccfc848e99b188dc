// ReplicaCopy: a new replica of a chunk, made by REPLICATE. What the repairer and the balancer share.
#pragma once

#include <vector>

#include "metaserver/chunks/context.h"
#include "metaserver/recovery/builder.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Recovery;

// What is copied, from where to where. A plain value.
struct ReplicaCopy {
  ChunkId chunk;
  pb::ChunkRecord record;
  ChunkId into{};  // not none: the copy is a replica of this other chunk. Only then may `record` be coded
  uint32_t into_version = 0;
  uint32_t source_server = 0;
  InstanceId source;
  std::vector<pb::ReplicaRecord> others;  // live ones: for blocks that the source has damaged
  uint32_t target = 0;
  InstanceId instance;  // of the copy
  uint64_t max_bytes_per_second = 0;
  bool background = false;  // no client waits for it
  bool rescues = false;     // the source can only be read, and a recovery will take the copy in
  uint64_t bytes = 0;       // that were copied
  bool behind = false;      // the copy lacks what was written meanwhile
};

// The steps of a copy. Namespace thread; owner: ChunkService.
class Copier : ChunkContext {
 public:
  Copier(const ChunkContext& context, Recovery& recovery, Builder& builder)
      : ChunkContext(context), recovery_(recovery), builder_(builder) {}

  // Chooses among the replicas of `copy->record` that live, a good one if there is one; `preferred` (a server, or 0) if
  // it is as good as the others. False: none lives.
  bool ChooseSource(uint32_t preferred, ReplicaCopy* copy);
  // Has the copy made; it is in no record yet, and synced when this returns. Errors of the target, or kUnavailable.
  Task<Status> MakeCopy(ReplicaCopy* copy);
  // A copy that may have been made and is in no record: has it dropped. Nothing happens when it is in the record.
  // If the members have failed since it was finished, it is retired instead, as one that may be outdated.
  Task<Status> DiscardCopy(const ReplicaCopy* copy);
  // Takes the copy in by a recovery: writers stop for a moment, it is levelled, and the version is raised with it.
  // `surplus`: a replica that goes at the same instant if enough others are there; or none. `no_space`: so do those
  // that are full. kNotReady: it could not be levelled.
  Task<Status> TakeInByRecovery(const ReplicaCopy* copy, InstanceId surplus, bool no_space = false);

  // Between these two the copy is in no record, and an inventory must not take it for an unknown one.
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
