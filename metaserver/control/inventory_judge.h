// InventoryJudge: what follows from the differences that an inventory has found.
#pragma once

#include <span>
#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/control/expected_replicas.h"
#include "metaserver/control/unknown.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class Adopter;
class BadReplicas;
class Copier;
class Reconciler;

// Nothing is deleted because it is unknown, nor when its record names it at another server: it is kept aside and listed
// (UnknownReplicas). After a restore newer versions become the records' (Adopter). A replica that a record replaced is
// dropped (by a durable order) unless the chunk needs it; one that is missing, bad or old is lost if its server says so
// when asked again, and the chunk is recovered without it. Parts are treated like replicas. Each is judged by the
// records as they are then, so a difference that has passed does no harm. Namespace thread; owner: ChunkService.
class InventoryJudge : ChunkContext {
 public:
  InventoryJudge(const ChunkContext& context, BadReplicas& bad, Copier& copier, Reconciler& reconciler,
                 UnknownReplicas& unknown, Adopter& adopter)
      : ChunkContext(context),
        bad_(bad),
        copier_(copier),
        reconciler_(reconciler),
        unknown_(unknown),
        adopter_(adopter) {}
  // A few in each turn of the thread. False: of some it could not be learned whether the server has them.
  Task<Result<bool>> JudgeAll(ServerId server, const ReplicaDifferences* differences);

 private:
  // What is left to do for a replica after its batch.
  enum class Verdict { kNothing, kKept, kLost, kAdopted, kAhead };
  enum class Doubt { kBad, kOld, kMissing };
  struct Doubted {
    ChunkId chunk;
    InstanceId instance;
    Doubt doubt;
  };
  struct Inquiry {
    ServerId server;
    bool settled = true;
    bool silent = false;  // a question got no answer: no more are waited for
  };
  Task<Status> JudgeBatch(ServerId server, std::span<const pb::ReplicaReport* const> batch,
                          std::vector<Doubted>* doubted);
  Status Judge(View& view, ServerId server, const pb::ReplicaReport& replica, Verdict* verdict);
  static void NoteReturned(View& view, ServerId server, const pb::ReplicaReport& replica,
                           const pb::ChunkRecord& record);
  Status Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why, Verdict* verdict);
  Task<Status> CheckBatch(Inquiry* inquiry, const std::vector<Doubted>* doubted);
  // The replica seems to be lost: if its server says so (again), the chunk is recovered without it.
  Task<void> CheckLost(Inquiry* inquiry, ChunkId chunk, InstanceId instance, Doubt doubt);
  Task<Status> Verify(Inquiry* inquiry, ChunkId chunk, InstanceId instance, uint32_t version, uint32_t part);

  BadReplicas& bad_;
  Copier& copier_;
  Reconciler& reconciler_;
  UnknownReplicas& unknown_;
  Adopter& adopter_;

  int64_t kept_ = 0;  // replicas that inventories have kept aside
};

}  // namespace shoal::meta
