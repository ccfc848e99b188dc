// Writing a backup: what `shoal meta backup` and the metaserver's own backups share.
#pragma once

#include <functional>
#include <string>

#include "common/proto/admin.pb.h"
#include "metaserver/backup/format.h"

namespace leveldb {
class DB;
class Snapshot;
}  // namespace leveldb

namespace shoal::meta {

// The source of a backup's records, and the header fields that don't come from the records.
struct BackupSource {
  // Returns a page of the records after the key `after` (from the start if it is empty).
  std::function<Result<pb::MetaBackupReadResponse>(const std::string& after)> read;
  // Called after each page with the bytes written so far. An error aborts the backup.
  std::function<Status(uint64_t bytes)> written;
  int64_t time_ns = 0;
  uint64_t newest_file = 0;
  bool automatic = false;
};

// The header and trailer of a finished backup.
struct WrittenBackup {
  BackupHeader header;
  BackupTrailer trailer;
};

// Writes a backup to `path`. Fails with the errors of `source` or of BackupWriter, and then leaves no unfinished file
// there. Blocks.
Result<WrittenBackup> WriteBackup(Files& files, const std::string& path, const BackupSource& source);

// Reads up to about a megabyte of the records after the key `after` from a LevelDB snapshot. Blocks.
Result<pb::MetaBackupReadResponse> ReadBackupPiece(leveldb::DB* db, const leveldb::Snapshot* snapshot,
                                                   const std::string& after);

// Returns the highest chunk id in `db`, 0 if there is no chunk, or BackupMarks::kAll after a read error. Blocks.
uint64_t HighestChunk(leveldb::DB* db);

// Records the start of a manual backup by writing an empty file in the metaserver's data directory. Unlike a database
// record, this needs neither free space nor a running metaserver. Blocks.
Status NoteManualBackup(Files& files, const std::string& data_dir);
// Returns the time (ns) of the last NoteManualBackup in `data_dir`, or 0 if there was none. Blocks.
int64_t LastManualBackup(Files& files, const std::string& data_dir);

}  // namespace shoal::meta
