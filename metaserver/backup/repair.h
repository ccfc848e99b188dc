// Repairing a database that is damaged in places, with a backup: nothing is lost.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "common/base/result.h"
#include "metaserver/backup/format.h"

namespace shoal::meta {

// Plain values.
struct RepairOptions {
  std::string backup;  // the file
  std::string dir;     // the data directory of a stopped metaserver
  std::function<void(const char* phase, uint64_t done, uint64_t total)> progress;  // may be empty
};

// What was done. A plain value.
struct RepairResult {
  BackupHeader header;
  uint64_t damaged = 0;      // blocks, and files that are missing or can't be read at all; 0: nothing was changed
  uint64_t records = 0;      // of the state
  uint64_t from_backup = 0;  // of those: could not be read, and were taken from the backup
  std::string moved_to;      // where the damaged state is now
};

// Makes a new state of all records that can be read, and takes the others from the backup. That is exact, or it is not
// done: a table never changes, and the numbers of LevelDB's files rise; so a backup that was begun when a damaged table
// was there has what that table had, and whatever was written since is in others. The new state counts on from there.
// Sessions and incarnation stay: mounts go on. Blocks; any thread. Errors change nothing: kBusy (a metaserver runs
// there), kStale (the backup is older than what is damaged, or of before a restore), kWrongCluster, kNotSupported (a
// newer format or feature), kCorrupt (the backup, or too much of the state).
Result<RepairResult> Repair(const RepairOptions& options);

}  // namespace shoal::meta
