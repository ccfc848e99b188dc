// Builder: has a chunkserver make one part or replica, by BUILD.
#pragma once

#include <map>
#include <tuple>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// What is made, and where. A plain value.
struct BuildOrder {
  uint32_t server = 0;
  pb::BuildRequest request;

  // As a record has it once it is built.
  pb::ReplicaRecord piece(uint64_t digest = 0) const;
};

// Whether a build may give up blocks that the parts can't give.
enum class BlockLoss { kRefuse, kAccept };

// How long a server may take to copy or build a chunk at this rate; 0 is no limit.
Duration TransferTimeout(uint64_t bytes_per_second);

// Coding, thawing, and the repair and moves of parts all go through it. Namespace thread; owner: ChunkService.
class Builder : ChunkContext {
 public:
  explicit Builder(const ChunkContext& context) : ChunkContext(context) {}

  // An order to make `piece` from what `record` has now, under its version and, for a part, its coding. kAccept counts
  // only if the server of each part is live or was removed, and no failed disk may come back with a part.
  BuildOrder OrderFor(ChunkId chunk, const pb::ChunkRecord& record, const pb::ReplicaRecord& piece,
                      BlockLoss lost = BlockLoss::kRefuse) const;
  // The piece is verified and synced when this returns, and in no record. Errors of the target, or kUnavailable.
  Task<Result<pb::BuildResponse>> Build(const BuildOrder* order);
  // Has the piece dropped, unless its chunk's record has it.
  Task<Status> Discard(ChunkId chunk, pb::ReplicaRecord piece, uint32_t version);
  Task<Status> Discard(const BuildOrder* order);

  // Between these two a piece is in no record, and an inventory must not take it for an unknown one.
  void Begin(ServerId server, InstanceId instance) { in_flight_[instance] = {server, DisksOf(server)}; }
  void End(InstanceId instance) { in_flight_.erase(instance); }
  bool IsInFlight(InstanceId instance) const { return in_flight_.contains(instance); }
  // For a finished piece that has waited for others. No inventory misses a piece that is in no record, so it counts as
  // lost if its server has restarted since Begin, or has had a disk changed or fail. Errors: kNotReady.
  Status CheckStillThere(InstanceId instance) const;

 private:
  using Disks = std::tuple<uint64_t, int64_t, ptrdiff_t>;  // differs after each of those events
  Disks DisksOf(ServerId server) const;

  std::map<InstanceId, std::pair<ServerId, Disks>> in_flight_;
};

}  // namespace shoal::meta
