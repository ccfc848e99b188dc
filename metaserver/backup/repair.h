// Repairs a partly damaged metadata database from a backup, without losing changes.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "common/base/result.h"
#include "metaserver/backup/format.h"

namespace shoal::meta {

// The arguments of Repair.
struct RepairOptions {
  std::string backup;  // the path of the backup
  std::string dir;     // the data directory of a stopped metaserver
  std::function<void(const char* phase, uint64_t done, uint64_t total)> progress;  // may be empty
};

// What Repair did.
struct RepairResult {
  BackupHeader header;
  uint64_t damaged = 0;      // damaged blocks, plus missing or unreadable files; if 0, nothing was changed
  uint64_t records = 0;      // records in the repaired database
  uint64_t from_backup = 0;  // how many of `records` were unreadable and came from the backup
  std::string moved_to;      // the path to which the damaged database was moved
};

// Builds a new database from all readable records, and takes the unreadable ones from the backup. It does so only if
// the result is exact. LevelDB's tables are immutable and their file numbers rise, so a backup begun after a damaged
// table was written has that table's content, and later writes are in other files. The new database continues the file
// numbering. Sessions and the incarnation (restore count) are kept, so mounts keep working. Blocks; any thread.
//
// Refuses, leaving the database unchanged, with: kBusy (a metaserver is running there), kNotPermitted (it has
// standbys), kNotFound (no metadata), kStale (the backup is older than a damaged table, or predates a restore),
// kWrongCluster, kNotSupported (a newer format or feature), kCorrupt (the backup, or too much of the database, is
// damaged). Also fails with I/O errors.
Result<RepairResult> Repair(const RepairOptions& options);

}  // namespace shoal::meta
