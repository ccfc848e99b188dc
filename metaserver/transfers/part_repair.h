// PartRepairer: replaces one part of a coded chunk by a new instance with the same bytes.
#pragma once

#include <optional>

#include "metaserver/chunks/context.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/recovery/builder.h"

namespace shoal::meta {

class BadReplicas;
class Recovery;

// A plain value.
struct PartMove {
  ChunkId chunk;
  InstanceId instance;                // of the part that goes; its server may be dead
  ServerId target;                    // may be its own server, to leave a disk
  uint64_t max_bytes_per_second = 0;  // 0: no limit
};

// The new part is built first. One durable batch then puts it in the old one's place, if that is still there, the
// version is unchanged, and the placement gets no worse. After an error the record is as before.
// Namespace thread; owner: ChunkService.
class PartRepairer : ChunkContext {
 public:
  PartRepairer(const ChunkContext& context, Builder& builder, Recovery& recovery, BadReplicas& bad)
      : ChunkContext(context), builder_(builder), recovery_(recovery), bad_(bad) {}

  // Returns the bytes stored. kNotFound: the chunk or the part has gone. kBusy: it is being converted, or the placement
  // would get worse. kUnavailable: too few parts are live. Errors of the target.
  Task<Result<uint64_t>> Move(PartMove move);

  enum class Progress {
    kWhole,    // nothing is to be done, or the chunk is not coded
    kSome,     // call again
    kStalled,  // no server can take a part, or blocks are lost
  };
  // Replaces one part that is missing, bad, damaged, or on a server that is gone. It cancels a conversion for that, and
  // waits for its turn at the target. One call per chunk at a time. Errors as above.
  Task<Result<Progress>> Rebuild(ChunkId chunk, uint64_t max_bytes_per_second);
  // The chunk needs no more repairs.
  void Forget(ChunkId chunk);

  // Notes the parts that lack their recorded digests as bad; no server can report that. False: not all have answered.
  Task<bool> FindWrong(ChunkId chunk, const pb::ChunkRecord* record);
  // Lets bad parts count again that verify from end to end, as after the repair of a disk.
  Task<void> FindRecovered(ChunkId chunk, const pb::ChunkRecord* record);
  // Puts a retired part back, if it has its digest and is better than its successor. An error: try again.
  Task<Status> Recall(ChunkId chunk, InstanceId instance);

 private:
  struct Job {
    ChunkId chunk;
    bool is_move = false;
    pb::ReplicaRecord old;  // only the number, if the record has no such part
    BuildOrder order;       // no server: nothing is built
    uint64_t bytes = 0;     // of room
    int tolerance = 0;      // of the chunk, when the rebuild was planned
    pb::BuildResponse built;
  };

  // part_repair.cc
  Status PlanMove(View& view, const PartMove& move, Job* job);
  Status CheckReadable(ChunkId chunk, const pb::ChunkRecord& record) const;
  // The record's parts, with the new one in its place.
  Result<std::vector<pb::ReplicaRecord>> PartsAfter(const View& view, const pb::ChunkRecord& record,
                                                    const Job& job) const;
  bool WasFoundCorrupt(ChunkId chunk) const;
  Status MakeOrder(View& view, const pb::ChunkRecord& record, ServerId target, Job* job);
  Task<Status> Replace(Job* job);
  Status Commit(View& view, const Job& job);
  void RecordLoss(View& view, const Job& job, const std::vector<pb::ReplicaRecord>& parts);
  bool IsAnyBad(const std::vector<pb::ReplicaRecord>& parts) const;
  void NoteDamage(const Job& job, const std::vector<pb::ReplicaRecord>& parts);

  // part_repair_rebuild.cc
  std::vector<pb::ReplicaRecord> PartsInNeed(const pb::ChunkRecord& record) const;  // the useless ones first
  std::optional<ServerId> ChooseTarget(const View& view, ChunkId chunk, const pb::ChunkRecord& record,
                                       const pb::ReplicaRecord& old);
  Status PlanRebuild(View& view, const std::set<uint32_t>& tried, Job* job, bool* whole);
  void NoteRebuilt(const Job& job);
  void NoteUndecodable(const Job& job, const Error& why);

  // part_repair_recheck.cc
  Task<Result<bool>> HasItsDigest(ChunkId chunk, uint32_t version, const pb::ReplicaRecord* part, bool table_only);
  // The record's parts with the retired one among them; none: the chunk would gain nothing.
  std::vector<pb::ReplicaRecord> PartsWith(const View& view, const pb::ChunkRecord* record, InstanceId instance,
                                           Integrity integrity) const;

  Builder& builder_;
  Recovery& recovery_;
  BadReplicas& bad_;
};

// About what one part of a coded chunk takes.
uint64_t RoomOfPart(const pb::ChunkRecord& record);

}  // namespace shoal::meta
