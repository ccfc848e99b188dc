#include "metaserver/backup/write.h"

#include <map>

#include "common/base/test_cap.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/metadata_format.h"

namespace shoal::meta {
namespace {

constexpr char kManualBackupNote[] = "check.backup";

constexpr size_t kPieceBytes = 1 << 20;
// The most records per page of a backup. The first page must hold all records from which the backup's header is built.
const size_t kPieceRecords = TestCap<size_t>(5000, 16);

Result<BackupHeader> HeaderOfFirst(const pb::MetaBackupReadResponse& first, const BackupSource& source) {
  std::map<std::string, std::string> head;  // the records for the header: their keys contain no number, and sort first
  for (const pb::MetaRecord& record : first.records()) {
    if (record.key().size() > Key::kHead) break;
    head[record.key()] = record.value();
  }
  HeadRecords records;
  records.get = [&head](const Key& key) { return head[std::string(key.view())]; };
  records.time_ns = source.time_ns;
  TRY_ASSIGN(BackupHeader header, HeaderOf(records));
  // With standbys, each metaserver numbers its LevelDB files independently, and the backup may be used on another one.
  // So record the file number only if there are no standbys.
  header.newest_file = MetadataFormat::IsAlone(header.state_format) ? source.newest_file : 0;
  header.automatic = source.automatic;
  return header;
}

}  // namespace

Result<WrittenBackup> WriteBackup(Files& files, const std::string& path, const BackupSource& source) {
  TRY_ASSIGN(auto writer, BackupWriter::Create(files, path));
  WrittenBackup written;
  std::string after;
  for (bool first = true, end = false; !end; first = false) {
    TRY_ASSIGN(pb::MetaBackupReadResponse piece, source.read(after));
    if (first) {
      TRY_ASSIGN(written.header, HeaderOfFirst(piece, source));
      TRY(writer->Begin(written.header));
    }
    for (const pb::MetaRecord& record : piece.records()) {
      TRY(writer->Add(record.key(), record.value()));
    }
    end = piece.end();
    if (!end && piece.records().empty())
      return Fail(ErrorCode::kBadMessage, "the metaserver sent a piece without records");
    if (!piece.records().empty()) after = piece.records().rbegin()->key();
    TRY(source.written(writer->so_far().bytes));
  }
  TRY(writer->Finish());
  written.trailer = writer->so_far();
  return written;
}

Result<pb::MetaBackupReadResponse> ReadBackupPiece(leveldb::DB* db, const leveldb::Snapshot* snapshot,
                                                   const std::string& after) {
  Cursor cursor({.db = db, .snapshot = snapshot, .fill_cache = false});
  cursor.SeekBytes(after.empty() ? after : after + '\0');
  pb::MetaBackupReadResponse piece;
  size_t bytes = 0;
  for (size_t records = 0; cursor.valid() && bytes < kPieceBytes && records < kPieceRecords; cursor.Next(), ++records) {
    pb::MetaRecord* record = piece.add_records();
    record->set_key(cursor.key_bytes().data(), cursor.key_bytes().size());
    record->set_value(cursor.value().data(), cursor.value().size());
    bytes += record->key().size() + record->value().size() + 16;
  }
  piece.set_end(!cursor.valid());
  if (const Status read = cursor.status(); !read) return Fail(ErrorCode::kCorrupt, read.error().message);
  return piece;
}

uint64_t HighestChunk(leveldb::DB* db) {
  Cursor last({.db = db, .fill_cache = false});
  last.SeekToLast(KeyKind::kChunk);
  if (!last.status()) return BackupMarks::kAll;
  return last.valid() ? last.key().number(0) : 0;
}

Status NoteManualBackup(Files& files, const std::string& data_dir) {
  return ReplaceFile(files, data_dir, kManualBackupNote, "");
}

int64_t LastManualBackup(Files& files, const std::string& data_dir) {
  return files.Times(data_dir + "/" + kManualBackupNote).value_or(FileTimes()).modified_ns;
}

}  // namespace shoal::meta
