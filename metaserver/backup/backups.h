// Backups: the metaserver backs its metadata up by itself.
#pragma once

#include <atomic>
#include <mutex>
#include <string>
#include <vector>

#include "common/base/metrics.h"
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

// Writes a backup every so often (MetaServerOptions::backup_...): into one file, as `shoal meta backup` does, or an
// incremental one with TableBackups. It deletes the oldest of its own: those whose names, headers and cluster are as it
// makes them. It never deletes the newest, nor anything before a new one is whole. After a failure it tries again soon.
// A thread of its own does all of it, and rests half of the time. Owner: Core; Start and Stop are called on a plain
// thread, all else on any.
class Backups {
 public:
  Backups(const Environment& env, Journal& journal, Database& database);
  void Start();
  void Stop();  // within seconds, even if the directory hangs
  // If this metaserver has no directory for backups, it follows the settings of the first member that has one.
  void Inherit(const pb::StandbyStatusResponse& standbys);
  void Fill(pb::BackupState* out) const;
  BackupMarks& marks() { return marks_; }
  // The time of the newest complete one; INT64_MAX: it makes none.
  const std::atomic<int64_t>& newest_ns() const { return newest_ns_; }
  // A message that tells to use a BACKUP, with the path of the newest in its place, if there is one.
  std::string NameIn(std::string message) const;

 private:
  void Run();
  void FollowSettings();
  void Want(const pb::BackupSettings& settings);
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
  pb::BackupSettings used_;  // by the thread
  const int64_t started_ns_;
  TableBackups tables_;
  BackupMarks marks_;
  std::atomic<int64_t> newest_ns_{INT64_MAX};
  Gauge& newest_gauge_;
  Gauge& failed_gauge_;
  mutable std::mutex mutex_;  // guards the next five
  pb::BackupSettings wanted_;
  std::vector<FoundBackup> kept_;
  int64_t failed_ns_ = 0;
  std::string failure_;
  int64_t tried_ns_ = 0;
  QuietThread thread_;  // the last member: it uses the others
};

}  // namespace shoal::meta
