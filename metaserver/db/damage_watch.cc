// Compiled without RTTI, as LevelDB itself is.
#include "metaserver/db/damage_watch.h"

#include <leveldb/db.h>

#include "metaserver/db/meta_env.h"

namespace shoal::meta {
namespace {

using leveldb::Slice;

// Reports a corruption status to `watch`, except for a cache-only read. Such a read fails with the same status on a
// cache miss, and is then repeated by a thread that may block.
leveldb::Status Noted(DamageWatch& watch, leveldb::Status status) {
  if (status.IsCorruption() && !CachedReadsOnly::applies()) watch.Note(status.ToString());
  return status;
}

class WatchedIterator final : public leveldb::Iterator {
 public:
  WatchedIterator(leveldb::Iterator* it, DamageWatch& watch) : it_(it), watch_(watch) {}

  bool Valid() const override { return it_->Valid(); }
  void SeekToFirst() override { it_->SeekToFirst(); }
  void SeekToLast() override { it_->SeekToLast(); }
  void Seek(const Slice& target) override { it_->Seek(target); }
  void Next() override { it_->Next(); }
  void Prev() override { it_->Prev(); }
  Slice key() const override { return it_->key(); }
  Slice value() const override { return it_->value(); }
  leveldb::Status status() const override { return Noted(watch_, it_->status()); }

 private:
  const std::unique_ptr<leveldb::Iterator> it_;
  DamageWatch& watch_;
};

class WatchedDb final : public leveldb::DB {
 public:
  WatchedDb(std::unique_ptr<leveldb::DB> db, DamageWatch& watch) : db_(std::move(db)), watch_(watch) {}

  leveldb::Status Put(const leveldb::WriteOptions& options, const Slice& key, const Slice& value) override {
    return Noted(watch_, db_->Put(options, key, value));
  }
  leveldb::Status Delete(const leveldb::WriteOptions& options, const Slice& key) override {
    return Noted(watch_, db_->Delete(options, key));
  }
  leveldb::Status Write(const leveldb::WriteOptions& options, leveldb::WriteBatch* batch) override {
    return Noted(watch_, db_->Write(options, batch));
  }
  leveldb::Status Get(const leveldb::ReadOptions& options, const Slice& key, std::string* value) override {
    return Noted(watch_, db_->Get(options, key, value));
  }
  leveldb::Iterator* NewIterator(const leveldb::ReadOptions& options) override {
    return new WatchedIterator(db_->NewIterator(options), watch_);
  }
  const leveldb::Snapshot* GetSnapshot() override { return db_->GetSnapshot(); }
  void ReleaseSnapshot(const leveldb::Snapshot* snapshot) override { db_->ReleaseSnapshot(snapshot); }
  bool GetProperty(const Slice& property, std::string* value) override { return db_->GetProperty(property, value); }
  void GetApproximateSizes(const leveldb::Range* ranges, int count, uint64_t* sizes) override {
    db_->GetApproximateSizes(ranges, count, sizes);
  }
  void CompactRange(const Slice* begin, const Slice* end) override { db_->CompactRange(begin, end); }

 private:
  const std::unique_ptr<leveldb::DB> db_;
  DamageWatch& watch_;
};

}  // namespace

void DamageWatch::Note(const std::string& what) {
  const MutexLock lock(mutex_);
  if (what.empty() || !found_.empty()) return;
  found_ = what;
  if (listener_) listener_(found_);
}

std::string DamageWatch::found() const {
  const MutexLock lock(mutex_);
  return found_;
}

void DamageWatch::Listen(std::function<void(const std::string&)> listener) {
  const MutexLock lock(mutex_);
  listener_ = std::move(listener);
  if (listener_ && !found_.empty()) listener_(found_);
}

std::unique_ptr<leveldb::DB> DamageWatch::Watch(std::unique_ptr<leveldb::DB> db) {
  return std::make_unique<WatchedDb>(std::move(db), *this);
}

}  // namespace shoal::meta
