// UnknownReplicas: records and lists the replicas that no chunk record accounts for, and eventually deletes them.
#pragma once

#include <atomic>
#include <set>

#include "common/proto/admin.pb.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/chunks/kept.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/db/options.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class Reconciler;

// Keeps an UnknownRecord for each replica that chunkservers have but no chunk record accounts for. Orders its deletion
// keep_unknown after it was first found, restarts included, unless its chunk lists it by then or may need it
// (retention.h). A spare replica (replaced, but kept while no good one was reachable) goes as soon as it is not needed.
// With a keep_unknown of 0, neither is deleted. A replica kept for metadata backups is deleted when they no longer need
// it, or when its server is short of space. Handles META_UNKNOWN. Namespace thread; owner: ChunkService.
class UnknownReplicas : ChunkContext {
 public:
  UnknownReplicas(const ChunkContext& context, const std::atomic<int64_t>& newest_backup_ns, const BackupMarks& backups,
                  Reconciler& reconciler)
      : ChunkContext(context), newest_backup_ns_(newest_backup_ns), backups_(backups), reconciler_(reconciler) {}
  void Register();
  // Keep records a replica as unknown, and returns true if it had no record yet. Forget deletes that record. Both run
  // inside the caller's operation.
  Result<bool> Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why);
  Status Forget(View& view, ServerId server, ChunkId chunk, InstanceId instance);
  // Call often. Now and then starts a search for unknown replicas that are due for deletion.
  void Tick();
  void LookSoon();
  // Orders the deletion of the unknown replicas that are due. Tick runs this in the background.
  Task<Status> DropExpired();

 private:
  Task<Result<TxnId>> List(CallInfo info, const pb::MetaUnknownRequest& request, pb::MetaUnknownResponse& response);
  Task<void> Run();
  // The times and servers that decide whether an unknown replica is due for deletion. Usable on any thread.
  struct Expiry {
    int64_t now_ns = 0;
    int64_t needed_after_ns = 0;  // now, or the time of the metadata backup on the chunkservers if that is earlier
    int64_t newest_backup_ns = 0;
    Duration keep{};
    int64_t kept_after_ns = 0;         // replicas found at or before this time have been kept for `keep`
    std::set<uint64_t> short_of_room;  // ids of the servers that are nearly full
    bool IsDue(const Key& key, const pb::UnknownRecord& record) const;
  };
  struct Dropped {
    size_t unknown = 0;
    size_t early = 0;  // replicas deleted for lack of space although a metadata backup may still need them
  };
  std::set<uint64_t> ServersShortOfRoom() const;
  Status Drop(View& view, const Key& key, const Expiry& expiry, Dropped* dropped);

  const std::atomic<int64_t>& newest_backup_ns_;  // time of the newest metadata backup; see Backups::newest_ns
  const BackupMarks& backups_;
  Reconciler& reconciler_;

  SteadyTime next_{};
  Duration pause_{};  // the current pause between searches for expired replicas
  bool running_ = false;
  int64_t cluster_backup_ns_ = INT64_MAX;  // the time of the metadata backup on the chunkservers, as of the last Tick
  SteadyTime next_room_check_{};
  std::set<uint64_t> short_of_room_;  // ids of the servers that were nearly full at the last check
};

}  // namespace shoal::meta
