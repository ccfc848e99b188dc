// META_BACKUP_OPEN, META_BACKUP_READ, META_BACKUP_CLOSE: a consistent copy of the state while it is served.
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

// Holds LevelDB snapshots for those who read them, a few at a time; one that nobody has read from for a minute is given
// up. Reading is done on the pool's thread, in pieces of about a megabyte, each by its first key: a piece can be asked
// for again. Nothing waits for it. A member that follows the log needs no snapshot (standby/state_copy.h). Namespace
// thread; owner: Core.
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
    Status noted;  // NoteManualBackup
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
  int64_t recorded_ns_ = 0;  // the last `marks_.manual_ns` that the database is known to have
  bool recording_ = false;
  std::map<uint64_t, Held> held_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
