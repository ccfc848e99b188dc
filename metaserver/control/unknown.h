// UnknownReplicas: what servers have and no record knows is kept aside, listed, and dropped after a long time.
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

// One record (UnknownRecord) for each; the time that it is kept counts from when it was found first, over restarts.
// After keep_unknown it becomes an order to drop, unless its chunk has it by then, or may need it (retention.h); a
// spare one does so as soon as it is not needed. Registers META_UNKNOWN. Namespace thread; owner: ChunkService.
class UnknownReplicas : ChunkContext {
 public:
  UnknownReplicas(const ChunkContext& context, const std::atomic<int64_t>& newest_backup_ns, const BackupMarks& backups,
                  Reconciler& reconciler)
      : ChunkContext(context), newest_backup_ns_(newest_backup_ns), backups_(backups), reconciler_(reconciler) {}
  void Register();
  // Parts of operations. Keep: true when it is new.
  Result<bool> Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why);
  Status Forget(View& view, ServerId server, ChunkId chunk, InstanceId instance);
  // Called often: looks for those whose time is over now and then.
  void Tick();
  void LookSoon();
  // The same at once (for tests).
  Task<Status> DropExpired();

 private:
  Task<Result<TxnId>> List(CallInfo info, const pb::MetaUnknownRequest& request, pb::MetaUnknownResponse& response);
  Task<void> Run();
  // What decides whether the time of a replica is over. A plain value, for any thread.
  struct Expiry {
    int64_t now_ns = 0;
    int64_t needed_after_ns = 0;  // now, or the time of the cluster's backup
    int64_t newest_backup_ns = 0;
    Duration keep{};
    int64_t kept_after_ns = 0;         // `keep` ago
    std::set<uint64_t> short_of_room;  // servers
    bool IsDue(const Key& key, const pb::UnknownRecord& record) const;
  };
  struct Dropped {
    size_t unknown = 0;
    size_t early = 0;  // of those for backups
  };
  std::set<uint64_t> ServersShortOfRoom() const;
  Status Drop(View& view, const Key& key, const Expiry& expiry, Dropped* dropped);

  const std::atomic<int64_t>& newest_backup_ns_;  // see Backups::newest_ns
  const BackupMarks& backups_;
  Reconciler& reconciler_;

  SteadyTime next_{};
  Duration pause_{};  // before it
  bool running_ = false;
  int64_t cluster_backup_ns_ = INT64_MAX;  // at the last tick
  SteadyTime next_room_check_{};
  std::set<uint64_t> short_of_room_;  // at the last one
};

}  // namespace shoal::meta
