// Finding the backups that a metaserver made by itself.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "metaserver/backup/format.h"

namespace shoal::meta {

// How long the metaserver waits at startup or shutdown for a backup directory that hangs.
inline constexpr std::chrono::seconds kLookAtBackups{3};

// A complete backup that was found on disk.
struct FoundBackup {
  std::string path;
  BackupHeader header;
  uint64_t bytes = 0;
};

// Returns the file name for an automatic backup. The names sort by cluster and time.
std::string AutomaticName(const BackupHeader& header);

// Returns the automatic backups in `dir`, oldest first. A backup counts if its header says it is automatic and it has
// not been renamed. If `cluster` is not empty, only that cluster's backups count. Adds the paths of unfinished backups
// to `partial`.
Result<std::vector<FoundBackup>> FindBackups(Files& files, const std::string& dir, const std::string& cluster,
                                             std::vector<std::string>* partial = nullptr);

bool IsChunkserverDirectory(Files& files, const std::string& path);
// Returns the metadata backups in the chunkserver data directory `data`, oldest first.
std::vector<FoundBackup> BackupsOfChunkserver(Files& files, const std::string& data);

// Returns the temporary name of the incremental backup `path` while it is being written.
std::string PartialDirectory(const std::string& path);
// Deletes a backup, whether a file or a directory, finished or not. A half-deleted backup never remains at `path`.
Status DeleteBackup(Files& files, const std::string& path);

// If `path` is a directory of automatic backups or a chunkserver's data directory, returns the newest backup in it;
// otherwise returns `path`. Fails with kNotFound if the directory has no backup, and with kWrongCluster if it has
// backups of several clusters.
Result<std::string> ChooseBackup(Files& files, const std::string& path);

// Returns `message` with the placeholder "BACKUP" replaced by `path`.
std::string WithBackup(std::string message, const std::string& path);
// Returns `message` with the placeholder "BACKUP" replaced by the newest backup in `dir`. Leaves it unchanged if `dir`
// has no backups, or has some of several clusters.
std::string NameBackup(std::string message, Files& files, const std::string& dir);

}  // namespace shoal::meta
