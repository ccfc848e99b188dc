// OwnSync: makes this client's own changes durable, as sync(2) does for a machine.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "client/sync/fsync.h"
#include "client/sync/sync_all.h"

namespace shoal::client {

// What to tell the user after a client's last sync has ended in `synced`: success, or kUnavailable with advice.
Status ExplainLastSync(const Status& synced);

// It syncs a few files one by one. It uses SYNC_ALL for many, and for those that the metaserver does not let it reach.
// Write errors stay with their files, for fsync and close.
// Owner: EngineImpl; lives on its loop.
class OwnSync {
 public:
  OwnSync(Core& core, Writer& writer, Fsync& fsync, SyncAll& sync_all)
      : core_(core), writer_(writer), fsync_(fsync), sync_all_(sync_all), ended_(core.loop) {}

  // See Engine::SyncOwn.
  Task<Status> Sync(InodeId root, Duration patience);
  // How the last sync has ended; success if there was none.
  const Status& last() const { return last_; }

 private:
  using Outcome = std::shared_ptr<std::optional<Status>>;
  Task<void> RunRounds(InodeId root);
  Task<Status> Round(InodeId root);
  Task<Status> SyncCluster();
  std::vector<InodeId> UnsyncedFiles(size_t limit) const;
  Task<void> SyncFiles(std::vector<InodeId>* left, Status* result);

  Core& core_;
  Writer& writer_;
  Fsync& fsync_;
  SyncAll& sync_all_;
  Outcome next_;  // of the round that has not begun; null: nobody waits for one
  Status last_;
  bool running_ = false, in_sync_all_ = false;
  WaitList ended_;
};

}  // namespace shoal::client
