// OwnSync: makes this client's own changes durable, as sync(2) does for a machine.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "client/sync/fsync.h"
#include "client/sync/sync_all.h"

namespace shoal::client {

// Turns the result of the sync that a client ran before stopping into the status to show the user: success, or
// kUnavailable with advice on how to make the changes durable.
Status ExplainLastSync(const Status& synced);

// Makes this client's own changes durable. A few files are synced individually. If there are many, or the metaserver
// denies access to one, the whole cluster is synced with a SYNC_ALL request instead. Write errors stay recorded on
// their files, so that fsync and close still report them.
// Owner: EngineImpl; lives on its event loop.
class OwnSync {
 public:
  OwnSync(Core& core, Writer& writer, Fsync& fsync, SyncAll& sync_all)
      : core_(core), writer_(writer), fsync_(fsync), sync_all_(sync_all), ended_(core.loop) {}

  // Makes all changes of this client durable (implements Engine::SyncOwn). `root` is the client's root directory. Fails
  // with kTimeout if the cluster makes no progress for `timeout`; the sync then goes on in the background.
  Task<Status> Sync(InodeId root, Duration timeout);
  // Returns the result of the last sync, or success if there was none.
  const Status& last() const { return last_; }

 private:
  using Outcome = std::shared_ptr<std::optional<Status>>;
  Task<void> RunRounds(InodeId root);
  Task<Status> Round(InodeId root);
  Task<Status> SyncSent(InodeId root);
  Task<Status> SyncCluster();
  std::vector<InodeId> UnsyncedFiles(size_t limit) const;
  Task<void> SyncFiles(std::vector<InodeId>* left, Status* result);

  Core& core_;
  Writer& writer_;
  Fsync& fsync_;
  SyncAll& sync_all_;
  // Receives the result of the next sync round, which has not begun yet. Null if no caller waits for that round.
  Outcome next_;
  Status last_;
  bool running_ = false, in_sync_all_ = false;
  WaitList ended_;
};

}  // namespace shoal::client
