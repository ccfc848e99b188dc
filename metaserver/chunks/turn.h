// Turn: lets a coroutine wait for and hold a transfer slot on chunkservers.
#pragma once

#include <climits>
#include <optional>

#include "metaserver/scheduler/scheduler.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Holds the TransferScheduler's slot for one transfer, from its start until End or destruction. Only for kinds of
// transfer that wait for nothing except their servers: not kRepair, kSetCopies, moves or conversions. Namespace thread.
class Turn {
 public:
  // A Transfer::tolerance (failures that a chunk survives) that queues a transfer behind the repairs of all chunks that
  // lack copies.
  static constexpr int kLast = INT_MAX;

  Turn(TransferScheduler& scheduler, Background& background) : scheduler_(scheduler), background_(background) {}
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;
  ~Turn() { End(); }

  // Waits until the scheduler starts `transfer`, which must outlive the wait. Returns false if the metaserver is
  // stopping, or if a repair step has waited so long that it should be planned again.
  Task<bool> Await(const Transfer& transfer);
  // Waits for a transfer slot on the servers that hold `chunk`, or only on the server of `piece` if that is one of its
  // replicas or parts. Returns false if the wait is cancelled. If the chunk's record can't be read, does not wait: the
  // caller's work will hit that error itself.
  Task<bool> AwaitHolders(Driver& driver, TransferKind kind, ChunkId chunk, InstanceId piece = {});
  // Starts `transfer` without waiting for a slot. For transfers that a client is waiting for.
  void Take(const Transfer& transfer);
  void End();

 private:
  TransferScheduler& scheduler_;
  Background& background_;
  std::optional<Transfer> running_;
};

}  // namespace shoal::meta
