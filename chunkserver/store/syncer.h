// Syncer: makes writes to replicas durable, and then clears the on-disk flags that mark regions as being written.
#pragma once

#include "chunkserver/store/trust.h"

namespace shoal {

// Syncs replicas and clears their dirty flags. Owned by the ReplicaStore. All methods except SyncSoon block. They run
// on the disk's threads, except Finish, which is called after those threads have ended.
class Syncer {
 public:
  using Held = std::shared_ptr<Replica>;
  using Open = std::function<Status(const Held&)>;  // opens a replica's file, like ReplicaStore::Load

  Syncer(Trust& trust, ChunkMetrics& metrics, const std::atomic<bool>& stopping, Open open)
      : trust_(trust), metrics_(metrics), stopping_(stopping), open_(std::move(open)) {}

  // Makes all writes to the replica durable, and marks the replica bad if the file's sync fails. Returns kNotReady if
  // the replica first needs a recovery. Returns kVersionMismatch if `version` is set and the replica has another: a
  // recovery has then made it durable, but perhaps without the caller's writes.
  Status Sync(const Held& replica, ChunkVersion version = {});
  // Syncs the replica's directory entry. An error marks the replica bad, unless it is only a lack of resources.
  Status SyncName(const Held& replica);
  // Makes all writes on `disk` durable, except in replicas that need a recovery because they may have lost writes.
  // After a failed sync, the replicas whose writes may be lost are marked bad.
  Status SyncDisk(Disk& disk) { return SyncMany(disk, disk.DirtyReplicas()); }
  // Starts SyncDisk in the background, unless such a sync is already running.
  void SyncSoon(Disk& disk);
  // Syncs the replicas that have had unsynced writes for `age`, and clears their dirty flags, so that few replicas need
  // a recovery if the process is killed.
  void WriteBack(Disk& disk, Duration age);
  // Clears the dirty flags of some synced replicas that have been idle for `idle`. Returns true if it found some and
  // did not run out of resources, so that another call may find more.
  bool CleanIdle(Disk& disk, Duration idle);
  // Syncs all replicas and clears their dirty flags, for a clean stop. If flags stayed set, real damage in those
  // regions would be mistaken for a torn write after a later crash.
  Status Finish(Disk& disk);

 private:
  bool Clean(const Held& replica);
  Status CleanFile(Replica& replica);
  bool AwaitsTurn(const Held& replica);
  Status SyncMany(Disk& disk, const std::vector<Held>& dirty);
  Status Sweep(Disk& disk, const std::vector<Held>& dirty);

  Trust& trust_;
  ChunkMetrics& metrics_;
  const std::atomic<bool>& stopping_;
  const Open open_;
};

}  // namespace shoal
