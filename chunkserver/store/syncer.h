// Syncer: makes the writes to replicas durable, and then clears their dirty regions.
#pragma once

#include "chunkserver/store/trust.h"

namespace shoal {

// Owner: the ReplicaStore. All but SyncSoon wait for the disk, on its threads.
class Syncer {
 public:
  using Held = std::shared_ptr<Replica>;
  using Open = std::function<Status(const Held&)>;  // as ReplicaStore::Load

  Syncer(Trust& trust, ChunkMetrics& metrics, const std::atomic<bool>& stopping, Open open)
      : trust_(trust), metrics_(metrics), stopping_(stopping), open_(std::move(open)) {}

  // Everything written to it. An error makes it a bad replica, but kNotReady: it is in doubt; and kVersionMismatch: it
  // does not have that version (none: any). What a recovery has raised meanwhile is durable, and may not be what was
  // written.
  Status Sync(const Held& replica, ChunkVersion version = {});
  // Only an error that is no scarcity makes it a bad replica.
  Status SyncName(const Held& replica);
  // Everything written on that disk; not the replicas that are in doubt. After an error every replica of which that
  // can't be said is bad.
  Status SyncDisk(Disk& disk) { return SyncMany(disk, disk.DirtyReplicas()); }
  // The same in the background, unless that is under way.
  void SyncSoon(Disk& disk);
  // Syncs what has been waiting for that long, and cleans it: a process that is killed leaves few replicas in doubt.
  void WriteBack(Disk& disk, Duration age);
  // Cleans some replicas that were synced and then left alone for so long. Whether all of them could be, and more may.
  bool CleanIdle(Disk& disk, Duration idle);
  // For a clean stop: syncs and cleans all. In a dirty region, a later crash would let damage pass for a torn write.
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
