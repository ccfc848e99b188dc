// TableBackups: incremental backups, which copy only the tables that are new.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "metaserver/backup/find.h"
#include "metaserver/backup/pinned_tables.h"

namespace shoal::meta {

// Writes a directory with the tables of an open database, and an index with what only its logs have. A table that the
// newest backup has already becomes a hard link, so each backup is whole by itself. Where linking fails, it is copied.
//
// A new copy is read back from the disk. Of the shared tables, each backup reads those that have waited longest, so
// that all are read within kVerifyWithin backups. A damaged one is copied anew, also for the older backups.
//
// Owner: Backups; the database outlives it. One thread; blocks.
class TableBackups {
 public:
  static constexpr size_t kVerifyWithin = 24;
  // What one backup took. A plain value.
  struct Made {
    BackupHeader header;
    size_t copied = 0, shared = 0;
    size_t verified = 0, damaged = 0;  // of those that the newest backup had
  };

  TableBackups(Files& files, Database& database) : files_(files), database_(database) {}

  // `path` appears when it is whole and durable. `earlier`: the oldest first. `fixed` is called when it is settled what
  // the backup has; `rest` after each table, and its error ends it all. kCorrupt: the database is damaged, which its
  // DamageWatch is told, or the disk has not what was written.
  struct Job {
    std::string path;
    int64_t time_ns = 0;
    std::vector<FoundBackup> earlier;
    std::function<void()> fixed = [] {};
    std::function<Status()> rest = [] { return Status(); };
  };
  Result<Made> Write(const Job& job);

 private:
  class Writer;
  Files& files_;
  Database& database_;
  PinnedTables::Checksums checksums_;
};

}  // namespace shoal::meta
