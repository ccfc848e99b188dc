#include "metaserver/backup/write.h"

#include <leveldb/db.h>

#include <map>

#include "metaserver/db/backup_marks.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"

namespace shoal::meta {
namespace {

constexpr size_t kPieceBytes = 1 << 20, kPieceRecords = 20000;

Result<BackupHeader> HeaderOfFirst(const pb::MetaBackupReadResponse& first, const BackupSource& source) {
  std::map<std::string, std::string> head;  // the records with no number in their keys come first
  for (const pb::MetaRecord& record : first.records()) {
    if (record.key().size() > Key::kHead) break;
    head[record.key()] = record.value();
  }
  HeadRecords records;
  records.get = [&head](const Key& key) { return head[std::string(key.view())]; };
  records.time_ns = source.time_ns;
  TRY_ASSIGN(BackupHeader header, HeaderOf(records));
  // Each member numbers its files by itself, and the backup may come to another one.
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
  std::unique_ptr<leveldb::Iterator> it(db->NewIterator(Verified(snapshot, false)));
  if (after.empty()) {
    it->SeekToFirst();
  } else {
    it->Seek(after);
    if (it->Valid() && it->key() == leveldb::Slice(after)) it->Next();
  }
  pb::MetaBackupReadResponse piece;
  size_t bytes = 0;
  for (size_t records = 0; it->Valid() && bytes < kPieceBytes && records < kPieceRecords; it->Next(), ++records) {
    pb::MetaRecord* record = piece.add_records();
    record->set_key(it->key().data(), it->key().size());
    record->set_value(it->value().data(), it->value().size());
    bytes += it->key().size() + it->value().size() + 16;
  }
  piece.set_end(!it->Valid());
  if (it->status().ok()) return piece;
  return Fail(ErrorCode::kCorrupt, "the metadata can't be read: " + it->status().ToString());
}

uint64_t HighestChunk(leveldb::DB* db) {
  const Key chunks(KeyKind::kChunk), end = chunks.PrefixEnd();
  const std::unique_ptr<leveldb::Iterator> it(db->NewIterator(Verified(nullptr, false)));
  it->Seek(SliceOf(end));
  if (it->Valid()) it->Prev();
  else it->SeekToLast();
  if (!it->status().ok()) return BackupMarks::kAll;
  return it->Valid() && it->key().starts_with(SliceOf(chunks)) ? Key::FromBytes(ViewOf(it->key())).number(0) : 0;
}

}  // namespace shoal::meta
