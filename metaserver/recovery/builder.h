// Builder: sends BUILD requests, which make a chunkserver create one erasure-coded part or one replica of a chunk.
#pragma once

#include <map>
#include <tuple>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A BUILD request, and the chunkserver that is to create the replica or part.
struct BuildOrder {
  uint32_t server = 0;
  pb::BuildRequest request;

  // Returns the entry that the chunk's record will have for the finished replica or part.
  pb::ReplicaRecord piece(uint64_t digest = 0) const;
};

// Whether a build may succeed although some blocks can't be reconstructed from the parts. Those blocks become
// unreadable.
enum class BlockLoss { kRefuse, kAccept };

// Returns how long a server may take to copy or build a chunk at this rate. A rate of 0 means that it is not throttled.
Duration TransferTimeout(uint64_t bytes_per_second);

// Makes chunkservers build replicas and erasure-coded parts. Used to convert chunks between replicas and parts, and to
// repair and move parts. Owned by ChunkService; runs on the namespace thread.
class Builder : ChunkContext {
 public:
  explicit Builder(const ChunkContext& context) : ChunkContext(context) {}

  // Returns an order to build `piece` (a replica or erasure-coded part) from the replicas or parts in `record`, with
  // the record's version and, for a part, its coding. With kAccept, the build may give up blocks that it can't
  // reconstruct, but only if each part's server is live or was removed, and no part is on a failed disk that may come
  // back.
  BuildOrder OrderFor(ChunkId chunk, const pb::ChunkRecord& record, const pb::ReplicaRecord& piece,
                      BlockLoss lost = BlockLoss::kRefuse) const;
  // Sends the BUILD request to its chunkserver and waits. On success the new replica or erasure-coded part is verified
  // and synced, but not yet in the chunk's record. Fails with that server's error, or if the server is unavailable or
  // takes longer than TransferTimeout.
  Task<Result<pb::BuildResponse>> Build(const BuildOrder* order);
  // Orders the deletion of a built replica or part, unless the chunk's record lists it.
  Task<Status> Discard(ChunkId chunk, pb::ReplicaRecord piece, uint32_t version);
  Task<Status> Discard(const BuildOrder* order);

  // Begin and End bracket the time in which a new replica or part is in no chunk record. Meanwhile, a comparison of its
  // server's files with the records (an inventory) must not treat it as a stray file.
  void Begin(ServerId server, InstanceId instance) { in_flight_[instance] = {server, DisksOf(server)}; }
  void End(InstanceId instance) { in_flight_.erase(instance); }
  bool IsInFlight(InstanceId instance) const { return in_flight_.contains(instance); }
  // Checks that a finished replica or part can still be assumed to exist, before it is committed together with slower
  // ones. It is in no chunk record yet, so nothing else would notice its loss. Fails with kNotReady if, since Begin,
  // its server has restarted or been removed, or a disk there has changed or failed.
  Status CheckStillThere(InstanceId instance) const;

 private:
  // Changes whenever a server restarts, or one of its disks is changed or fails.
  using Disks = std::tuple<uint64_t, int64_t, ptrdiff_t>;
  Disks DisksOf(ServerId server) const;

  std::map<InstanceId, std::pair<ServerId, Disks>> in_flight_;
};

}  // namespace shoal::meta
