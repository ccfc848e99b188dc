// TableBackups: incremental backups, which copy only the tables that are new.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "metaserver/backup/find.h"
#include "metaserver/backup/pinned_tables.h"

namespace shoal::meta {

// Writes a backup as a directory with the table files of an open database, plus an index with the changes that are only
// in its logs. A table that the previous backup already has is hard-linked, or copied if linking fails, so each backup
// is complete by itself.
//
// Each new copy is verified by reading it back from the disk. Each backup also verifies the linked tables that have
// gone unverified longest, so that all are verified within kVerifyWithin backups. A damaged table is copied again, and
// replaced in the older backups too.
//
// Owner: Backups; the database must outlive it. One thread; blocks.
class TableBackups {
 public:
  static constexpr size_t kVerifyWithin = 24;
  // The header and the table counts of a finished backup.
  struct Made {
    BackupHeader header;
    size_t copied = 0, shared = 0;
    // Of the tables hard-linked from the previous backup: how many were verified, and how many were found damaged.
    size_t verified = 0, damaged = 0;
  };

  TableBackups(Files& files, Database& database) : files_(files), database_(database) {}

  // The arguments of Write. `path` appears only when the backup is complete and durable. `earlier` lists the existing
  // backups, oldest first. `fixed` is called once the backup's content is determined. `rest` is called after each
  // table, and an error from it aborts the backup. Write fails with kCorrupt if the database is damaged (which is
  // reported to its DamageWatch), or if a copy reads back wrong.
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
