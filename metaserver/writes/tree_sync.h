// TreeSync: makes the data of one directory tree durable, whatever happens to other files.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/db/scans.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/writes/tree_chunks.h"

namespace shoal::meta {

class Recovery;

// Of a request that names an inode.
TreeToSync TreeOf(const pb::SyncAllRequest& request);

// All chunkservers are asked to sync, and normally that is all. While some have not done so, two searches take turns,
// and the first to end decides: one goes through the tree and syncs the chunks that still need it, and the other looks
// whether those servers have any such chunk at all. So the time follows the smaller of the two.
//
// Namespace thread; it outlives its calls. Errors: kBusy, which names a file and a server; kNotReady if data of a
// snapshot may have been lost while it was taken, or the metaserver stops; the store's.
class TreeSync : ChunkContext {
 public:
  TreeSync(const ChunkContext& context, Recovery& recovery) : ChunkContext(context), recovery_(recovery) {}

  Task<Status> Sync(TreeToSync tree);
  // For a server that can't answer SYNC_REPLICAS yet: makes the next page of its chunks durable, one by one. `chunks`
  // are its keys of KeyKind::kByServer.
  Task<Status> SyncNextChunks(Pages& chunks);

 private:
  // One SYNC_REPLICAS to each server. Snapshots that were recorded together share it.
  struct Round {
    TxnId recorded;
    std::set<ServerId> unfinished;  // have not synced all their replicas
    std::set<ServerId> synced;      // all but those in doubt
    std::set<ServerId> failed;
    std::set<InstanceId> in_doubt;
    std::set<InstanceId> synced_alone;
  };
  struct Job {
    TreeToSync tree;
    std::shared_ptr<Round> round;
    std::map<ServerId, Key> unsearched;  // where the search of each unfinished server goes on
    Status status;
  };
  struct Unsynced {
    pb::ReplicaRecord replica;
    uint32_t version = 0;
  };

  std::shared_ptr<Round> BeginRound(TxnId recorded);
  static Task<void> AskServer(Background& background, Chunkservers& servers, ServerId id, std::weak_ptr<Round> weak);
  Result<std::optional<Unsynced>> FindUnsynced(View& view, const Round& round, ChunkId chunk) const;
  // Gives TreeChunks::digest, or 0 if nothing can have been missed.
  Task<Result<uint64_t>> Walk(Job* job);
  Task<Status> SearchServers(Job* job);
  Task<void> SyncInto(Job* job, FileChunk chunk);
  Task<Status> SyncChunk(Job* job, FileChunk chunk);
  // True: a recovery has made the whole chunk durable.
  Task<Result<bool>> SyncReplica(Round* round, ChunkId chunk, Unsynced unsynced);

  Recovery& recovery_;
  std::weak_ptr<Round> last_round_;
};

}  // namespace shoal::meta
