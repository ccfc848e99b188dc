// Fsync: makes a file durable: first its data on the disks of all replicas, then its size and other metadata.
#pragma once

#include <memory>
#include <vector>

#include "client/sync/loss_check.h"

namespace shoal::client {

// Implements fsync. This client's last buffered write to each chunk is sent with a flag that makes the chunkservers
// sync the chunk at once. For other clients' writes, the metaserver lists the chunks that need a sync.
//
// Owner: EngineImpl; runs on its event loop. Errors: those of flushing, the metaserver's and the chunkservers', kIo if
// all replicas have lost some bytes, kBusy if the file is written faster than it can be synced.
class Fsync {
 public:
  Fsync(Core& core, Locator& locator, Writer& writer, LossCheck& losses)
      : core_(core), locator_(locator), writer_(writer), losses_(losses) {}

  // Makes the file durable, like fsync(2), or like fdatasync(2) if `data_only` is set.
  Task<Status> Sync(StatePtr state, bool data_only);
  // Syncs only the bytes that this client has already sent, so that it need not check later whether a power cut has
  // lost them. Reports nothing to programs: any error or loss is left for the next Sync to find.
  Task<Status> Stabilize(StatePtr state);

 private:
  // Sends FSYNC to the metaserver, listing the chunks in `synced` as already synced. If the answer lists no more chunks
  // to sync, *durable is the transaction up to which everything is durable.
  Task<Result<pb::FsyncResponse>> Ask(StatePtr state, bool data_only, std::vector<ChunkId> synced,
                                      TxnId* durable = nullptr);
  Task<Status> Finish(StatePtr state, bool data_only, uint64_t errors);
  Task<void> CommitBeside(StatePtr state, std::shared_ptr<OneShot<Result<TxnId>>> committed);
  // Sends FSYNC to the metaserver while the data is still being flushed, and puts the result into `answer`. If `times`
  // is set, also commits the file's new timestamps; the answer is then kBusy if the FSYNC did not make that commit
  // durable.
  Task<void> AskBeside(StatePtr state, bool times, std::shared_ptr<OneShot<Result<pb::FsyncResponse>>> answer);
  // Syncs the chunks whose last write was sent without the sync flag. If `tell` is set, the next FSYNC reports them to
  // the metaserver as synced.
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
