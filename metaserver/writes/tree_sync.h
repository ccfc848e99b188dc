// TreeSync: makes the data of one directory tree durable, even if other files can't be synced.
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

// Returns the tree that `request` asks to sync, with a deadline. Requires that the request names an inode.
TreeToSync TreeOf(const pb::SyncAllRequest& request);

// Makes the data of a directory tree durable. First asks all chunkservers to sync everything, which normally suffices.
// If some servers are slow to do so, it alternates between two searches, and is done when either ends. One search walks
// the tree and syncs each chunk that still needs it. The other scans the slow servers' chunks, and ends if all are
// already durable.
//
// Namespace thread; must outlive its calls. Fails with kBusy, naming the file and server that can't be synced; with
// kNotReady if a snapshot's data may have been lost while it was taken, or if the metaserver stops; or with the store's
// errors.
class TreeSync : ChunkContext {
 public:
  TreeSync(const ChunkContext& context, Recovery& recovery) : ChunkContext(context), recovery_(recovery) {}

  Task<Status> Sync(TreeToSync tree);
  // Makes the next page of a server's chunks durable one by one, for a server that can't answer SYNC_REPLICAS yet.
  // `chunks` pages through that server's KeyKind::kByServer keys.
  Task<Status> SyncNextChunks(Pages& chunks);

 private:
  // The results of asking every chunkserver to sync all its replicas (SYNC_REPLICAS). Snapshots that were created in
  // the same transaction share one Round.
  struct Round {
    TxnId recorded;
    std::set<ServerId> unfinished;  // servers that have not yet synced all their replicas
    // Servers that have synced their replicas. Any replicas that they reported as possibly missing writes are in
    // `in_doubt`, and don't count as synced.
    std::set<ServerId> synced;
    std::set<ServerId> failed;
    std::set<InstanceId> in_doubt;
    std::set<InstanceId> synced_alone;
  };
  struct Job {
    TreeToSync tree;
    std::shared_ptr<Round> round;
    // For each server that has not synced, the key at which the scan of its chunks resumes.
    std::map<ServerId, Key> unsearched;
    Status status;
  };
  struct Unsynced {
    pb::ReplicaRecord replica;
    uint32_t version = 0;
  };

  std::shared_ptr<Round> BeginRound(TxnId recorded);
  static Task<void> AskServer(Background& background, Chunkservers& servers, ServerId id, std::weak_ptr<Round> weak);
  Result<std::optional<Unsynced>> FindUnsynced(View& view, const Round& round, ChunkId chunk) const;
  // Walks the tree once and syncs its chunks. Returns a hash of the directories' ctimes, which the caller compares
  // between walks to detect concurrent renames, or 0 if no chunk can have been missed.
  Task<Result<uint64_t>> Walk(Job* job);
  Task<Status> SearchServers(Job* job);
  Task<void> SyncInto(Job* job, FileChunk chunk);
  Task<Status> SyncChunk(Job* job, FileChunk chunk);
  // Syncs one replica. Returns true if a chunk recovery had to run instead; all replicas of the chunk are then durable.
  Task<Result<bool>> SyncReplica(Round* round, ChunkId chunk, Unsynced unsynced);

  Recovery& recovery_;
  std::weak_ptr<Round> last_round_;
};

}  // namespace shoal::meta
