// Turn: a coroutine's place in the budgets of the chunkservers.
#pragma once

#include <climits>
#include <optional>

#include "metaserver/scheduler/scheduler.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Holds one transfer of the TransferScheduler from its start until End, or until it is destroyed. For the kinds that
// wait for nothing but their servers: not for kRepair, kSetCopies, moves and conversions. Namespace thread.
class Turn {
 public:
  static constexpr int kLast = INT_MAX;  // as Transfer::tolerance: behind all chunks that lack copies

  Turn(TransferScheduler& scheduler, Background& background) : scheduler_(scheduler), background_(background) {}
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;
  ~Turn() { End(); }

  // Waits until the transfer, which must outlive the wait, has started. False: the metaserver is stopping, or a step of
  // a repair has waited so long that it should be planned anew.
  Task<bool> Await(const Transfer& transfer);
  // The same for work on the servers that hold the chunk now, or only on that of `piece` if it is one of the chunk's.
  // If the record can't be read, the work goes ahead and finds that out.
  Task<bool> AwaitHolders(Driver& driver, TransferKind kind, ChunkId chunk, InstanceId piece = {});
  // Starts it at once, as a client waits for it.
  void Take(const Transfer& transfer);
  void End();

 private:
  TransferScheduler& scheduler_;
  Background& background_;
  std::optional<Transfer> running_;
};

}  // namespace shoal::meta
