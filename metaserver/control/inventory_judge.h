// InventoryJudge: acts on the differences between a chunkserver's replicas and the metadata.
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

// Acts on the differences between a chunkserver's replicas (or parts) and the metadata. A replica that is unknown, or
// recorded on another server, is not deleted but kept and listed (UnknownReplicas). After a metadata restore, newer
// versions are taken into the records (Adopter). A replaced replica gets a durable deletion order, unless its chunk
// needs it or it predates a restore. A missing, damaged or outdated replica counts as lost once its server confirms
// that, and the chunk is recovered without it. Each difference is checked against the current records, so one that is
// out of date does no harm. Namespace thread; owner: ChunkService.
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
  // Call when an inventory of `server` begins. Takes the findings of its last one out of the gauge of unknown replicas.
  void Begin(ServerId server);
  // Handles all `differences`, in small batches between which it yields the thread. Returns false if it could not learn
  // whether the server has some of the replicas. `repeated` says that this inventory has judged the same chunks before,
  // so that the gauge of unknown replicas counts them already.
  Task<Result<bool>> JudgeAll(ServerId server, const ReplicaDifferences* differences, bool repeated = false);

 private:
  // The result of checking a reported replica against its chunk's record. JudgeBatch acts on it after the transaction.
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
    bool silent = false;  // a request to the server timed out, so no more are sent
    int64_t kept = 0;     // the number of unexpected replicas found
  };
  Task<Status> JudgeBatch(Inquiry* inquiry, std::span<const pb::ReplicaReport* const> batch,
                          std::vector<Doubted>* doubted);
  Status Judge(View& view, ServerId server, const pb::ReplicaReport& replica, Verdict* verdict);
  static void NoteReturned(View& view, ServerId server, const pb::ReplicaReport& replica,
                           const pb::ChunkRecord& record);
  Status Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why, Verdict* verdict);
  Task<Status> CheckBatch(Inquiry* inquiry, const std::vector<Doubted>* doubted);
  // Checks a replica that seems lost. If its server confirms the loss, has the chunk recovered without it.
  Task<void> CheckLost(Inquiry* inquiry, ChunkId chunk, InstanceId instance, Doubt doubt);
  Task<Status> Verify(Inquiry* inquiry, ChunkId chunk, InstanceId instance, uint32_t version, uint32_t part);

  BadReplicas& bad_;
  Copier& copier_;
  Reconciler& reconciler_;
  UnknownReplicas& unknown_;
  Adopter& adopter_;

  std::map<ServerId, int64_t> kept_;  // how many unexpected replicas the last inventory of each server has kept
};

}  // namespace shoal::meta
