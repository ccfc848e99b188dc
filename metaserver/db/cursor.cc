#include "metaserver/db/cursor.h"

#include <leveldb/db.h>

#include "metaserver/db/verified.h"

namespace shoal::meta {

Cursor::Cursor(const DbReader& reader)
    : it_(reader.db->NewIterator(Verified(reader.snapshot, reader.fill_cache))), stop_(reader.stop) {}

void Cursor::Seek(const ScanRange& range) {
  end_ = range.end;
  SeekBytes(range.first.view());
}

void Cursor::SeekToLast(const ScanRange& range) {
  end_ = range.end;
  if (!end_.empty()) it_->Seek(SliceOf(end_));
  if (!end_.empty() && it_->Valid()) it_->Prev();
  else it_->SeekToLast();
  Load();
  valid_ = valid_ && key_bytes() >= range.first.view();
}

void Cursor::SeekBytes(std::string_view first) {
  it_->Seek({first.data(), first.size()});
  Load();
}

void Cursor::Next() {
  it_->Next();
  Load();
}

void Cursor::Load() {
  valid_ = it_->Valid() && (end_.empty() || key_bytes() < end_.view());
  cancelled_ |= valid_ && stop_ && stop_->load(std::memory_order_relaxed);
  valid_ &= !cancelled_;
  if (valid_) key_ = Key::FromBytes(key_bytes());
}

Status Cursor::status() const {
  if (cancelled_) return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  const leveldb::Status read = db_status();
  if (!read.ok()) return Fail(ErrorCode::kIo, "the metadata can't be read: " + read.ToString());
  return {};
}

}  // namespace shoal::meta
