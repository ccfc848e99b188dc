// SyncAll: makes everything durable that the cluster has acknowledged.
#pragma once

#include "client/sync/loss_check.h"

namespace shoal::client {

// SYNC_ALL, after which this client need not remember any more what it has written and not synced (InodeState::writers,
// Core::unsynced). Owner: EngineImpl; lives on its loop. Errors: as LossCheck.
class SyncAll {
 public:
  SyncAll(Core& core, LossCheck& losses) : core_(core), losses_(losses) {}

  Task<Status> Sync(Cred cred);
  // Only the files at or below `top`. This client does not know which those are, so it forgets nothing.
  Task<Status> SyncTree(Cred cred, InodeId top);
  // Begins it when there is too much to remember.
  void SyncIfMany();

 private:
  Task<void> SyncBehind();
  bool SyncedClosed(InodeId inode, uint64_t began, TxnId doubt_txn);
  Task<Status> Check(InodeId inode, TxnId doubt_txn);

  Core& core_;
  LossCheck& losses_;
  bool syncing_ = false;
};

}  // namespace shoal::client
