#include "metaserver/transfers/recall.h"

#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/turn.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/transfers/part_repair.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

bool Recaller::busy() const { return running_.size() >= scheduler_.SlotsInCluster(TransferKind::kRecall); }

void Recaller::Start(ChunkId chunk, InstanceId instance, bool is_part) {
  if (!running_.insert(instance).second) return;
  background_.Spawn(Run(chunk, instance, is_part));
}

Task<void> Recaller::Run(ChunkId chunk, InstanceId instance, bool is_part) {
  Turn turn(scheduler_, background_);
  const bool started = co_await turn.AwaitHolders(driver_, TransferKind::kRecall, chunk);
  if (!started) {
    running_.erase(instance);
    co_return;
  }
  const RecoveryRequest request{.chunk = chunk, .for_write = false, .recall = instance};
  Task<Status> recall = is_part ? parts_.Recall(chunk, instance) : recovery_.Recover(request);
  const Status recalled = co_await recall;
  if (recalled) {
    auto mark = [&](View& view) { return MarkExamined(view, chunk, instance); };
    (void)co_await driver_.Execute(mark);  // if this fails, the replica or part is just examined again later
  }
  running_.erase(instance);
  // A chunk may have got a good replica back, so retry the known faulty replicas: some may now be repairable or
  // removable.
  if (recalled && !is_part && running_.empty()) bad_.ServersChanged();
  background_.Changed();
}

Status MarkExamined(View& view, ChunkId chunk, InstanceId instance) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  const pb::ReplicaRecord* retired = record ? FindRetired(*record, instance) : nullptr;
  if (retired && retired->absent()) MutableRetired(view, chunk, *record, instance)->clear_absent();
  return {};
}

}  // namespace shoal::meta
