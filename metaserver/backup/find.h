// Finding the backups that a metaserver made by itself.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "metaserver/backup/format.h"

namespace shoal::meta {

// How long a start or a stop waits for a directory of backups that does not answer.
inline constexpr std::chrono::seconds kLookAtBackups{3};

// One that is there, whole. A plain value.
struct FoundBackup {
  std::string path;
  BackupHeader header;
  uint64_t bytes = 0;
};

// What such a backup is called: it sorts by cluster and time, and can't be taken for one that somebody made.
std::string AutomaticName(const BackupHeader& header);

// Those in a directory, the oldest first: whose headers say that they were made so, and whose names are as they were
// made. `cluster`: only of this one; empty: of any. `partial`: paths of what such a metaserver left half done.
Result<std::vector<FoundBackup>> FindBackups(Files& files, const std::string& dir, const std::string& cluster,
                                             std::vector<std::string>* partial = nullptr);

bool IsChunkserverDirectory(Files& files, const std::string& path);
// Those that it keeps for its cluster, the oldest first.
std::vector<FoundBackup> BackupsOfChunkserver(Files& files, const std::string& data);

// What a backup of tables is called while it is made or deleted.
std::string PartialDirectory(const std::string& path);
// One of either form, also a partial one. It never stays in part under its name.
Status DeleteBackup(Files& files, const std::string& path);

// `path` itself, or if that is a directory of backups or of a chunkserver, the newest such backup in it. kNotFound: it
// has none; kWrongCluster: it has some of several clusters.
Result<std::string> ChooseBackup(Files& files, const std::string& path);

// A message that tells to use a BACKUP, with this path in its place.
std::string WithBackup(std::string message, const std::string& path);
// The same with the newest one in `dir`, if all there are of one cluster.
std::string NameBackup(std::string message, Files& files, const std::string& dir);

}  // namespace shoal::meta
