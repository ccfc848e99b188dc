// Fsync: makes a file durable: its data on the disks of all replicas, then size and metadata.
#pragma once

#include <memory>
#include <vector>

#include "client/sync/loss_check.h"

namespace shoal::client {

// What this client has written is sent with a flag that makes it durable at once; of what others have written the
// metaserver names the chunks. Owner: EngineImpl; lives on its loop. Errors: the first of writing out, the
// metaserver's, kIo for bytes that all servers have lost, kBusy when others write all the time.
class Fsync {
 public:
  Fsync(Core& core, Locator& locator, Writer& writer, LossCheck& losses)
      : core_(core), locator_(locator), writer_(writer), losses_(losses) {}

  // `data_only`: as fdatasync(2).
  Task<Status> Sync(StatePtr state, bool data_only);
  // Syncs only the bytes that this client has sent, so that they need no later check. Nothing is reported to programs:
  // after an error or a loss, the next Sync finds what it would have found anyway.
  Task<Status> Stabilize(StatePtr state);

 private:
  // `durable`: gets the transaction up to which all is, if the answer names no chunks.
  Task<Result<pb::FsyncResponse>> Ask(StatePtr state, bool data_only, std::vector<ChunkId> synced,
                                      TxnId* durable = nullptr);
  Task<Status> Finish(StatePtr state, bool data_only, uint64_t errors);
  Task<void> CommitBeside(StatePtr state, std::shared_ptr<OneShot<TxnId>> committed);
  // `times`: they are committed first. The answer is kBusy if that may not be durable.
  Task<void> AskBeside(StatePtr state, bool times, std::shared_ptr<OneShot<Result<pb::FsyncResponse>>> answer);
  // `tell`: the next FSYNC names the chunks as synced.
  Task<Status> SyncLate(StatePtr state, bool tell = true);
  Task<Result<LocationPtr>> SyncReplicas(StatePtr state, uint64_t index, LocationPtr location);
  Task<void> SyncOneReplica(LocationPtr location, size_t which, uint32_t user, std::vector<Status>* results,
                            size_t* left, WaitList* done);

  Core& core_;
  Locator& locator_;
  Writer& writer_;
  LossCheck& losses_;
};

}  // namespace shoal::client
