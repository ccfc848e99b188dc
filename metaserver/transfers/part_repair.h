// PartRepairer: moves or rebuilds one part of an erasure-coded chunk, by replacing it with a new copy of the same
// bytes.
#pragma once

#include <optional>

#include "metaserver/chunks/context.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/recovery/builder.h"

namespace shoal::meta {

class BadReplicas;
class Recovery;

// A request to move one part of an erasure-coded chunk to another server or disk.
struct PartMove {
  ChunkId chunk;
  InstanceId instance;                // the part to replace; its server may be dead
  ServerId target;                    // may be the part's current server, to move it off a disk
  uint64_t max_bytes_per_second = 0;  // 0: no limit
};

// Replaces parts of erasure-coded chunks. The new part is built first. One durable commit then swaps it for the old
// one, after checking, among other things, that the old one is still in the chunk's record, the chunk's version is
// unchanged, and the placement is still acceptable. An error leaves the record unchanged. Namespace thread; owner:
// ChunkService.
class PartRepairer : ChunkContext {
 public:
  PartRepairer(const ChunkContext& context, Builder& builder, Recovery& recovery, BadReplicas& bad)
      : ChunkContext(context), builder_(builder), recovery_(recovery), bad_(bad) {}

  // Moves one part, and returns the bytes stored. The errors include:
  // - kNotFound if the chunk or part no longer exists;
  // - kBusy if the chunk is being converted, its placement would get worse, or the target is being drained;
  // - kUnavailable if too few parts are on live servers;
  // - kNotReady if the target server has failed, or other parts have changed, during the move;
  // - the target server's own error.
  Task<Result<uint64_t>> Move(PartMove move);

  enum class Progress {
    kWhole,    // no part needs a rebuild, or the chunk is not erasure-coded
    kSome,     // one part was rebuilt; call Rebuild again for any others
    kStalled,  // no part can be rebuilt now, as when no server has room or blocks are lost
  };
  // Rebuilds one part that is missing, corrupt, or on a server that is no longer expected back. Waits for a transfer
  // slot on the target server, and cancels any running conversion between replicas and parts. Only one call per chunk
  // may run at a time. Fails with the same errors as Move.
  Task<Result<Progress>> Rebuild(ChunkId chunk, uint64_t max_bytes_per_second);
  // Clears the note that the chunk could not be decoded. Call when it needs no more repairs.
  void Forget(ChunkId chunk);

  // Asks each part's server for the part's digest, and marks the part as bad if that differs from the digest in
  // `record`, which the server does not have. Skips parts that are already marked bad or have no recorded digest.
  // Returns false if some server did not answer.
  Task<bool> FindWrong(ChunkId chunk, const pb::ChunkRecord* record);
  // Has the servers re-read the parts that are marked bad, and makes those that now verify usable again, as happens
  // after a disk was repaired.
  Task<void> FindRecovered(ChunkId chunk, const pb::ChunkRecord* record);
  // Puts a retired part (replaced, but not yet deleted) back into the chunk, if its digest matches and it is in better
  // condition than its replacement. After an error the caller should retry.
  Task<Status> Recall(ChunkId chunk, InstanceId instance);

 private:
  struct Job {
    ChunkId chunk;
    bool is_move = false;
    pb::ReplicaRecord old;  // the part to replace; only its part number is set if the chunk lacks that part
    BuildOrder order;       // how and where to build the new part; no server means nothing to build
    uint64_t bytes = 0;     // disk space that the new part needs
    int tolerance = 0;      // further failures that the chunk could survive when the rebuild was planned
    pb::BuildResponse built;
  };

  // Defined in part_repair.cc.
  Status PlanMove(View& view, const PartMove& move, Job* job);
  Status CheckReadable(ChunkId chunk, const pb::ChunkRecord& record) const;
  // Returns the chunk's list of parts as it would be with the job's new part in place of the old one.
  Result<std::vector<pb::ReplicaRecord>> PartsAfter(const View& view, const pb::ChunkRecord& record,
                                                    const Job& job) const;
  bool WasFoundCorrupt(ChunkId chunk) const;
  Status MakeOrder(View& view, const pb::ChunkRecord& record, ServerId target, Job* job);
  Task<Status> Replace(Job* job);
  Status Commit(View& view, const Job& job);
  void RecordLoss(View& view, const Job& job, const std::vector<pb::ReplicaRecord>& parts);
  bool IsAnyBad(const std::vector<pb::ReplicaRecord>& parts) const;
  void NoteDamage(const Job& job, const std::vector<pb::ReplicaRecord>& parts);

  // Defined in part_repair_rebuild.cc.
  // Returns the parts to rebuild: first the missing or unreadable ones, then those with some corrupt blocks.
  std::vector<pb::ReplicaRecord> PartsInNeed(const pb::ChunkRecord& record) const;
  std::optional<ServerId> ChooseTarget(const View& view, ChunkId chunk, const pb::ChunkRecord& record,
                                       const pb::ReplicaRecord& old);
  Status PlanRebuild(View& view, const std::set<uint32_t>& tried, Job* job, bool* whole);
  void NoteRebuilt(const Job& job);
  void NoteUndecodable(const Job& job, const Error& why);

  // Defined in part_repair_recheck.cc.
  Task<Result<bool>> HasItsDigest(ChunkId chunk, uint32_t version, const pb::ReplicaRecord* part, bool table_only);
  // Returns the chunk's list of parts with the retired (replaced, but not deleted) part `instance` put back. Returns an
  // empty list if that would not improve the chunk.
  std::vector<pb::ReplicaRecord> PartsWith(const View& view, const pb::ChunkRecord* record, InstanceId instance,
                                           Integrity integrity) const;

  Builder& builder_;
  Recovery& recovery_;
  BadReplicas& bad_;
};

// Returns roughly how many bytes of disk one part of the erasure-coded chunk needs.
uint64_t RoomOfPart(const pb::ChunkRecord& record);

}  // namespace shoal::meta
