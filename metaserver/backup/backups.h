// Backups: the metaserver's automatic backups of its metadata.
#pragma once

#include <atomic>
#include <string>
#include <vector>

#include "common/base/metrics.h"
#include "common/base/mutex.h"
#include "common/os/timed_files.h"
#include "common/proto/standby.pb.h"
#include "metaserver/backup/find.h"
#include "metaserver/backup/table_backup.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/db/quiet_thread.h"
#include "metaserver/txn/environment.h"

namespace leveldb {
class DB;
}
namespace shoal::pb {
class BackupState;
}

namespace shoal::meta {

class Journal;
class LogTracker;

// Writes a metadata backup periodically (MetaServerOptions::backup_...), either as one file, like `shoal meta backup`,
// or incrementally with TableBackups. Retries soon after a failure. Deletes the oldest of its own backups, which it
// recognizes by name, header and cluster; but never the newest, and none before a new one is complete.
//
// A dedicated thread does the work, and sleeps about half of the time while it writes a backup. Owner: Core. Call Start
// and Stop on a thread without an event loop, and the other methods on any thread.
class Backups {
 public:
  Backups(const Environment& env, Journal& journal, Database& database);
  void Start();
  void Stop();  // returns within seconds, even if the backup directory hangs
  // If this metaserver has no backup directory configured, adopts the backup settings of the first metaserver in
  // `standbys` that has one.
  void Inherit(const pb::StandbyStatusResponse& standbys);
  void Fill(pb::BackupState* out) const;
  BackupMarks& marks() { return marks_; }
  // Returns the time of the newest complete backup, 0 if there is none yet, or INT64_MAX if this metaserver makes no
  // backups.
  const std::atomic<int64_t>& newest_ns() const { return newest_ns_; }
  // Returns `message` with the placeholder "BACKUP" replaced by the path of the newest backup, if there is one.
  std::string NameIn(std::string message) const;

 private:
  void Run();
  void FollowSettings();
  void Want(const pb::BackupSettings& settings) SHOAL_REQUIRES(mutex_);
  const std::string& dir() const { return used_.directory(); }
  Duration UntilNext() const;
  Status MakeOne();
  Status WriteFile(const TableBackups::Job& job);
  Status WriteTables(const TableBackups::Job& job);
  void DeleteOldest(int64_t newest_ns, std::vector<FoundBackup>* kept);
  void Note(const Status& made);
  void SetKept(std::vector<FoundBackup> kept);

  const Environment& env_;
  Journal& journal_;
  leveldb::DB* db_;
  const LogTracker& log_;
  TimedFiles files_;
  pb::BackupSettings used_;  // the settings that the backup thread is using
  const int64_t started_ns_;
  TableBackups tables_;
  BackupMarks marks_;
  std::atomic<int64_t> newest_ns_{INT64_MAX};
  Gauge& newest_gauge_;
  Gauge& failed_gauge_;
  mutable Mutex mutex_;
  pb::BackupSettings wanted_ SHOAL_GUARDED_BY(mutex_);
  std::vector<FoundBackup> kept_ SHOAL_GUARDED_BY(mutex_);
  int64_t failed_ns_ SHOAL_GUARDED_BY(mutex_) = 0;
  std::string failure_ SHOAL_GUARDED_BY(mutex_);
  int64_t tried_ns_ SHOAL_GUARDED_BY(mutex_) = 0;
  QuietThread thread_;  // declared last, because the thread uses the other members
};

}  // namespace shoal::meta
