// Handlers of META_BACKUP_OPEN, META_BACKUP_READ and META_BACKUP_CLOSE, with which a client copies the metadata
// consistently while the metaserver keeps serving.
#pragma once

#include <map>
#include <memory>

#include "common/base/work_queue.h"
#include "common/proto/admin.pb.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Backups;
class LogTracker;
struct BackupMarks;

// Keeps a LevelDB snapshot for each running backup, up to eight, and releases one that has not been read for a minute.
// Clients read a snapshot in pieces of about 1 MiB. Each request names the key after which to start, so it can be
// repeated. The reads run on a thread pool and block no other operation. A standby that follows the log while it copies
// keeps no snapshot here (standby/state_copy.h). Namespace thread; owner: Core.
class BackupOps final : public Component, CoreContext {
 public:
  BackupOps(const CoreContext& context, leveldb::DB* db, const LogTracker& log, WorkQueue& pool, Backups& backups);
  void Register() override;
  void Interrupt() override { timer_.reset(); }

 private:
  struct Held {
    explicit Held(leveldb::DB* db) : snapshot(db) {}
    const HeldSnapshot snapshot;
    SteadyTime used = std::chrono::steady_clock::now();
    int reading = 0;
    Status noted;  // the result of NoteManualBackup, which records the backup's start in the data directory
  };
  Task<Result<TxnId>> Open(CallInfo info, const pb::MetaBackupOpenRequest& request,
                           pb::MetaBackupOpenResponse& response);
  Task<Result<TxnId>> Read(CallInfo info, const pb::MetaBackupReadRequest& request,
                           pb::MetaBackupReadResponse& response);
  Task<Result<TxnId>> Close(CallInfo info, const pb::MetaBackupCloseRequest& request,
                            pb::MetaBackupCloseResponse& response);
  Task<Result<TxnId>> ReadNewest(const pb::MetaBackupReadRequest& request, pb::MetaBackupReadResponse& response);
  Task<void> RecordBackup();
  void Arm();

  leveldb::DB* db_;
  const LogTracker& log_;
  WorkQueue& pool_;
  Backups& backups_;
  BackupMarks& marks_;
  int64_t recorded_ns_ = 0;  // the last `marks_.manual_ns` (start of a manual backup) stored in the database
  bool recording_ = false;
  std::map<uint64_t, Held> held_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
