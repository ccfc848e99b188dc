// Cursors: records in the order of their keys. Nothing else opens a LevelDB iterator.
#pragma once

#include <leveldb/iterator.h>

#include <memory>

#include "common/base/function_ref.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/slice.h"

namespace shoal::meta {

// Iterates over one consistent state of the database. It blocks, and pins LevelDB's files while it exists: to pause a
// long scan, destroy it and later start another at its key(). It skips damaged blocks silently, so check status() to
// learn whether records were missed. One thread at a time.
class Cursor {
 public:
  explicit Cursor(const DbReader& reader);  // not valid before a Seek
  Cursor(const DbReader& reader, const ScanRange& range) : Cursor(reader) { Seek(range); }

  // Set the cursor's range, and move to the first or the last record in it.
  void Seek(const ScanRange& range);
  void SeekToLast(const ScanRange& range);
  // Moves to the first key at or after the raw bytes `first`. Keeps the end of the range.
  void SeekBytes(std::string_view first);
  void Next();

  // Returns false at the end of the range, or once the reader's `stop` flag has cancelled the scan.
  bool valid() const { return valid_; }
  const Key& key() const { return key_; }  // empty if key_bytes() can't be parsed as a Key
  std::string_view key_bytes() const { return ViewOf(it_->key()); }
  std::string_view value() const { return ViewOf(it_->value()); }

  // Returns kCancelled if the scan was stopped, or kIo if something was unreadable. Damage is reported to the
  // DamageWatch only when this or db_status() is called.
  Status status() const;
  leveldb::Status db_status() const { return it_->status(); }

 private:
  void Load();

  std::unique_ptr<leveldb::Iterator> it_;
  const std::atomic<bool>* stop_;
  Key end_, key_;
  bool valid_ = false, cancelled_ = false;
};

// A Cursor that parses records of type T. It skips unparsable records, after which status() returns an error.
template <typename T>
class RecordCursor {
 public:
  RecordCursor(const DbReader& reader, const ScanRange& range) : cursor_(reader, range) { Load(); }

  // Moves to the first record at or after `key`, which must be in the range. Does not seek if already there, so
  // ascending calls step over each tombstone only once.
  void Seek(const Key& key) {
    if (passed_ < key && !(valid() && this->key() < key)) return;
    passed_ = key;
    cursor_.SeekBytes(key.view());
    Load();
  }
  void Next() {
    passed_ = key();
    cursor_.Next();
    Load();
  }

  bool valid() const { return cursor_.valid(); }
  const Key& key() const { return cursor_.key(); }
  const T& record() const { return record_; }

  // Returns the read error, if any, or else the parse error of the first skipped record.
  Status status() const {
    TRY(read_status());
    return parsed_;
  }
  // Returns only read errors, for callers that report unparsable records in another way.
  Status read_status() const { return cursor_.status(); }

 private:
  void Load() {
    for (; valid(); cursor_.Next()) {
      Status parsed = key().empty() ? Unparsable(key()) : ParseRecord(key(), cursor_.value(), &record_);
      if (parsed) return;
      if (parsed_) parsed_ = std::move(parsed);
    }
  }

  Cursor cursor_;
  Key passed_;  // the last key sought or stepped past; no record lies between it and key()
  T record_;
  Status parsed_;
};

// Calls `each` for the records in `range`, stopping at its first error. Returns that error, or else any read or parse
// error.
template <typename T>
Status ForEachRecord(const DbReader& reader, const ScanRange& range, FunctionRef<Status(const Key&, const T&)> each) {
  RecordCursor<T> cursor(reader, range);
  for (; cursor.valid(); cursor.Next()) {
    TRY(each(cursor.key(), cursor.record()));
  }
  return cursor.status();
}

}  // namespace shoal::meta
