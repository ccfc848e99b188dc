// Inventory: INVENTORY_DIGEST and INVENTORY_BUCKET.
#pragma once

#include <array>
#include <set>
#include <unordered_map>
#include <vector>

#include "common/cluster/inventory.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/control/unknown.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class Adopter;
class BadReplicas;
class Copier;
class Reconciler;

// Compares what a server has with what the records say, in a few messages: digests of 256 buckets, then the list of
// each bucket that differs. Nothing is deleted because it is unknown, nor when its record names it at another server:
// it is kept aside and listed (UnknownReplicas). After a restore newer versions become the records' (Adopter). A
// replica that a record replaced is dropped (by a durable order) unless the chunk needs it; one that is missing, bad or
// old is lost if its server says so when asked again, and the chunk is recovered without it. An inventory that was not
// carried on to its end is asked for again. Parts are treated like replicas. Namespace thread; owner: ChunkService.
class Inventory : ChunkContext {
 public:
  Inventory(const ChunkContext& context, BadReplicas& bad, Copier& copier, Reconciler& reconciler,
            UnknownReplicas& unknown, Adopter& adopter)
      : ChunkContext(context),
        bad_(bad),
        copier_(copier),
        reconciler_(reconciler),
        unknown_(unknown),
        adopter_(adopter) {}
  void Register();

 private:
  struct Expected {
    uint64_t chunk;
    uint64_t instance;
  };
  using Buckets = std::unordered_map<uint32_t, std::vector<Expected>>;
  // An inventory that is not yet at its end. A plain value.
  struct Open {
    std::set<uint32_t> differing;  // buckets still to come
    Buckets expected;              // and not yet reported
  };
  Task<Result<TxnId>> Digest(CallInfo info, const pb::InventoryDigestRequest& request,
                             pb::InventoryDigestResponse& response);
  Task<Result<TxnId>> Bucket(CallInfo info, const pb::InventoryBucketRequest& request,
                             pb::InventoryBucketResponse& response);
  Task<Status> Collect(ServerId server, const std::set<uint32_t>* wanted, std::array<uint64_t, 256>* digests,
                       Buckets* buckets);
  // What is left to do for a replica after its batch.
  enum class Verdict { kNothing, kKept, kLost, kAdopted, kAhead };
  Status Judge(View& view, ServerId server, const pb::ReplicaReport& replica, Verdict* verdict);
  static void NoteReturned(View& view, ServerId server, const pb::ReplicaReport& replica,
                           const pb::ChunkRecord& record);
  Task<void> CheckMissing(ServerId server, uint32_t bucket, std::set<uint64_t> have);
  enum class Doubt { kBad, kOld, kMissing };
  // The replica seems to be lost: if its server says so (again), the chunk is recovered without it.
  Task<void> CheckLost(ServerId server, ChunkId chunk, InstanceId instance, Doubt doubt);
  Task<Status> Verify(ServerId server, ChunkId chunk, InstanceId instance, uint32_t version, uint32_t part);
  void EndBucket(ServerId server, uint32_t bucket);
  Status Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why, Verdict* verdict);

  BadReplicas& bad_;
  Copier& copier_;
  Reconciler& reconciler_;
  UnknownReplicas& unknown_;
  Adopter& adopter_;

  std::unordered_map<ServerId, Open> open_;
  int64_t kept_ = 0;  // replicas that inventories have kept aside
};

}  // namespace shoal::meta
