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

// Where the records come from, and what the header says beside what they say. Plain values.
struct BackupSource {
  // The records after this key (empty: from the first one on), as META_BACKUP_READ answers.
  std::function<Result<pb::MetaBackupReadResponse>(const std::string& after)> read;
  // Told after each piece how many bytes were written so far; an error ends it all.
  std::function<Status(uint64_t bytes)> written;
  int64_t time_ns = 0;
  uint64_t newest_file = 0;
  bool automatic = false;
};

// What was written. A plain value.
struct WrittenBackup {
  BackupHeader header;
  BackupTrailer trailer;
};

// Writes the backup `path`; see BackupWriter for its errors, and for what is there when it fails: nothing. Blocks.
Result<WrittenBackup> WriteBackup(Files& files, const std::string& path, const BackupSource& source);

// One piece of about a megabyte, of what a snapshot has. Blocks.
Result<pb::MetaBackupReadResponse> ReadBackupPiece(leveldb::DB* db, const leveldb::Snapshot* snapshot,
                                                   const std::string& after);

// The highest id of a chunk's record; 0: there is none. BackupMarks::kAll after a read error. Blocks.
uint64_t HighestChunk(leveldb::DB* db);

// Notes in a metaserver's data directory that a manual backup begins. That needs neither free space nor a running
// metaserver, unlike a record in the database. Blocks.
Status NoteManualBackup(Files& files, const std::string& data_dir);
// The time of the last such note; 0: there is none. Blocks.
int64_t LastManualBackup(Files& files, const std::string& data_dir);

}  // namespace shoal::meta
