// Cursors: records in the order of their keys. Nothing else opens a LevelDB iterator.
#pragma once

#include <leveldb/iterator.h>

#include <memory>

#include "common/base/function_ref.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/slice.h"

namespace shoal::meta {

// Reads one state of the database. It blocks, and pins LevelDB's files while it lives: to pause a long scan, destroy
// it, and begin another at its key(). It goes on behind a damaged block, so only status() tells whether it has seen
// all. One thread at a time.
class Cursor {
 public:
  explicit Cursor(const DbReader& reader);  // not valid before a Seek
  Cursor(const DbReader& reader, const ScanRange& range) : Cursor(reader) { Seek(range); }

  // To the first or the last record of a range, which replaces the former one.
  void Seek(const ScanRange& range);
  void SeekToLast(const ScanRange& range);
  // To the first key from these bytes on. The end of the range stays.
  void SeekBytes(std::string_view first);
  void Next();

  // False at the end of the range, and once it is cancelled.
  bool valid() const { return valid_; }
  const Key& key() const { return key_; }  // empty if key_bytes() are not those of a Key
  std::string_view key_bytes() const { return ViewOf(it_->key()); }
  std::string_view value() const { return ViewOf(it_->value()); }

  // kCancelled; kIo if something could not be read. Asking is what tells the DamageWatch.
  Status status() const;
  leveldb::Status db_status() const { return it_->status(); }

 private:
  void Load();

  std::unique_ptr<leveldb::Iterator> it_;
  const std::atomic<bool>* stop_;
  Key end_, key_;
  bool valid_ = false, cancelled_ = false;
};

// A Cursor over records of one type. It passes over those that can't be parsed, and then status() fails.
template <typename T>
class RecordCursor {
 public:
  RecordCursor(const DbReader& reader, const ScanRange& range) : cursor_(reader, range) { Load(); }

  // To the first record from `key` on, a key of the range. With ascending keys, deleted records are passed only once.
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

  // That of the Cursor, or else Unparsable for the first record that was passed over.
  Status status() const {
    TRY(read_status());
    return parsed_;
  }
  // Only that of the Cursor: for those who report unparsable records in another way.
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
  Key passed_;  // there is no record between this and key()
  T record_;
  Status parsed_;
};

// Calls `each` for the records of a range, until it fails. Errors: its own, and those of a RecordCursor.
template <typename T>
Status ForEachRecord(const DbReader& reader, const ScanRange& range, FunctionRef<Status(const Key&, const T&)> each) {
  RecordCursor<T> cursor(reader, range);
  for (; cursor.valid(); cursor.Next()) {
    TRY(each(cursor.key(), cursor.record()));
  }
  return cursor.status();
}

}  // namespace shoal::meta
