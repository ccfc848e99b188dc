// SyncAll: makes everything durable that the cluster has acknowledged.
#pragma once

#include "client/sync/loss_check.h"

namespace shoal::client {

// Sends SYNC_ALL to the metaserver. After that, this client can drop its records of unsynced writes
// (InodeState::writers, Core::unsynced). Owner: EngineImpl; lives on its loop. Errors: as LossCheck, such as kIo for
// lost bytes.
class SyncAll {
 public:
  SyncAll(Core& core, LossCheck& losses) : core_(core), losses_(losses) {}

  Task<Status> Sync(Cred cred);
  // Syncs only the files at or below `top`. This client does not know which files those are, so it keeps all its
  // records of unsynced writes.
  Task<Status> SyncTree(Cred cred, InodeId top);
  // Starts a sync in the background if this client's records of unsynced writes have grown too many.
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
