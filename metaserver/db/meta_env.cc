// Compiled without RTTI, as LevelDB itself is: its EnvWrapper has no type information to derive from.
#include "metaserver/db/meta_env.h"

#include <leveldb/comparator.h>
#include <leveldb/env.h>

#include <algorithm>
#include <string_view>

#include "common/base/clock.h"
#include "common/os/descriptors.h"
#include "common/os/encryption.h"

namespace shoal::meta {

static thread_local bool cached_reads_only = false;

CachedReadsOnly::CachedReadsOnly() { cached_reads_only = true; }
CachedReadsOnly::~CachedReadsOnly() { cached_reads_only = false; }
bool CachedReadsOnly::applies() { return cached_reads_only; }

static thread_local uint64_t key_comparisons = 0;
static thread_local std::optional<std::chrono::steady_clock::time_point> stalled_since;

static void NoteStall() {
  if (!stalled_since) stalled_since = Now();
}

class CountingOrder : public leveldb::Comparator {
 public:
  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override {
    ++key_comparisons;
    return a.compare(b);
  }
  const char* Name() const override { return bytewise_->Name(); }
  void FindShortestSeparator(std::string* start, const leveldb::Slice& limit) const override {
    bytewise_->FindShortestSeparator(start, limit);
  }
  void FindShortSuccessor(std::string* key) const override { bytewise_->FindShortSuccessor(key); }

 private:
  const leveldb::Comparator* const bytewise_ = leveldb::BytewiseComparator();
};

const leveldb::Comparator* CountingComparator() {
  static const CountingOrder* const order = new CountingOrder;  // LevelDB's thread may outlive main
  return order;
}

uint64_t ComparisonsOfThread() { return key_comparisons; }

// Detects write stalls by watching LevelDB's info log. Its "waiting..." messages are the only sign that a write waits
// for a compaction (DBImpl::MakeRoomForWrite in LevelDB's db/db_impl.cc).
class StallLogger : public leveldb::Logger {
 public:
  explicit StallLogger(leveldb::Logger* log) : log_(log) {}
  void Logv(const char* format, va_list arguments) override {
    if (std::string_view(format).contains("; waiting...")) NoteStall();
    if (log_) log_->Logv(format, arguments);
  }

 private:
  const std::unique_ptr<leveldb::Logger> log_;
};

// A LevelDB table file that is being written; adds the bytes appended to a counter.
class CountedTable : public leveldb::WritableFile {
 public:
  CountedTable(leveldb::WritableFile* file, Counter& bytes) : file_(file), bytes_(bytes) {}
  leveldb::Status Append(const leveldb::Slice& data) override {
    bytes_.Add(data.size());
    return file_->Append(data);
  }
  leveldb::Status Close() override { return file_->Close(); }
  leveldb::Status Flush() override { return file_->Flush(); }
  leveldb::Status Sync() override { return file_->Sync(); }

 private:
  const std::unique_ptr<leveldb::WritableFile> file_;
  Counter& bytes_;
};

// Reads a LevelDB table file with pread. Any thread.
class TableFile : public leveldb::RandomAccessFile {
 public:
  TableFile(std::unique_ptr<DiskFile> file, std::string path) : file_(std::move(file)), path_(std::move(path)) {}

  // Reports any failed or short read as corruption, whatever the disk's error. A short read means that the file was
  // truncated, since LevelDB never reads beyond the size that it wrote.
  leveldb::Status Read(uint64_t offset, size_t n, leveldb::Slice* result, char* scratch) const override {
    *result = leveldb::Slice();
    const std::span<uint8_t> into(reinterpret_cast<uint8_t*>(scratch), n);
    Result<size_t> read = cached_reads_only ? file_->ReadCached(offset, into) : file_->Read(offset, into);
    if (!read) return leveldb::Status::Corruption(read.error().message);
    if (*read < n) return leveldb::Status::Corruption(path_, "it was cut off");
    *result = leveldb::Slice(scratch, n);
    return leveldb::Status::OK();
  }

 private:
  const std::unique_ptr<DiskFile> file_;
  const std::string path_;
};

// The Env given to LevelDB, which syncs when files are created and reads tables with pread. Owned by the LogTracker;
// called on LevelDB's thread and on the threads that use the database.
class MetaEnv : public leveldb::EnvWrapper {
 public:
  MetaEnv(LogTracker* tracker, leveldb::Env* env) : EnvWrapper(env), tracker_(tracker) {}

  leveldb::Status NewRandomAccessFile(const std::string& path, leveldb::RandomAccessFile** table) override {
    *table = nullptr;
    // Refuse to open a table on a thread that must not wait for the disk. If only its filter could not be read, LevelDB
    // would keep the table open without one (Table::ReadMeta). The refusal is harmless, since LevelDB does not cache
    // errors (TableCache::FindTable).
    if (cached_reads_only) return leveldb::Status::IOError(path, "it is not open");
    Result<std::unique_ptr<DiskFile>> file = tracker_->OpenToRead(path);
    const bool passes = !file && file.error().code == ErrorCode::kOverloaded;  // out of descriptors, which is temporary
    if (!file) {
      return passes ? leveldb::Status::IOError(file.error().message)
                    : leveldb::Status::Corruption(file.error().message);
    }
    *table = new TableFile(std::move(*file), path);
    return leveldb::Status::OK();
  }

  leveldb::Status NewWritableFile(const std::string& name, leveldb::WritableFile** file) override {
    leveldb::Status status = target()->NewWritableFile(name, file);
    ExitIfLocked();
    if (!status.ok()) return status;
    Status durable;
    if (name.ends_with(".log")) durable = tracker_->Rotated(name);
    if (name.ends_with(".ldb")) durable = tracker_->SyncNames();
    if (Counter* bytes = tracker_->table_bytes_; bytes && name.ends_with(".ldb"))
      *file = new CountedTable(*file, *bytes);
    if (durable) return status;
    delete *file;
    *file = nullptr;
    return leveldb::Status::IOError(name, durable.error().message);
  }

  leveldb::Status RenameFile(const std::string& from, const std::string& to) override {
    leveldb::Status status = target()->RenameFile(from, to);
    if (!status.ok() || !to.ends_with("/CURRENT")) return status;
    Status synced = tracker_->SyncNames();
    return synced ? status : leveldb::Status::IOError(to, synced.error().message);
  }

  leveldb::Status RemoveFile(const std::string& path) override {
    const MutexLock lock(tracker_->kept_mutex_);
    const std::string name = path.substr(path.rfind('/') + 1);
    const bool kept = std::ranges::any_of(tracker_->kept_,
                                          [&name](const auto& by) { return !by.second || by.second->contains(name); });
    return kept ? leveldb::Status::OK() : target()->RemoveFile(path);
  }

  leveldb::Status NewLogger(const std::string& path, leveldb::Logger** log) override {
    if (!target()->NewLogger(path, log).ok()) *log = nullptr;
    *log = new StallLogger(*log);
    return leveldb::Status::OK();
  }

  // LevelDB sleeps only to slow a write down, so count the sleep as a write stall.
  void SleepForMicroseconds(int time) override {
    NoteStall();
    target()->SleepForMicroseconds(time);
  }

  void Schedule(void (*work)(void*), void* argument) override { tracker_->compactions().Schedule(work, argument); }

 private:
  LogTracker* tracker_;
};

static leveldb::Env* EnvOf(const StateFiles& files) { return files.env ? files.env : leveldb::Env::Default(); }

LogTracker::LogTracker(std::string dir, StateFiles files)
    : dir_(std::move(dir)),
      files_(*files.files),
      compactions_(*EnvOf(files)),
      env_(std::make_unique<MetaEnv>(this, EnvOf(files))) {}
LogTracker::~LogTracker() = default;

leveldb::Env* LogTracker::env() { return env_.get(); }

Status LogTracker::Rotated(const std::string& path) {
  // Sync the old log first: batches in the new log must not become durable before earlier ones.
  TRY(Sync());
  TRY(SyncNames());
  TRY_ASSIGN(std::shared_ptr<DiskFile> log, files_.Open(path, Files::Mode::kRead));
  if (rotations() > 0) compactions_.Rotated();  // the first log comes from opening, not from a full memtable
  const MutexLock lock(mutex_);
  rotations_.fetch_add(1, std::memory_order_relaxed);
  log_ = std::move(log);
  path_ = path;
  return {};
}

Status LogTracker::Sync() {
  std::shared_ptr<DiskFile> log;
  {
    const MutexLock lock(mutex_);
    if (fail_) return Fail(ErrorCode::kIo, "syncing " + path_ + ": made to fail by a test");
    log = log_;
  }
  return log ? log->SyncData() : Status();
}

Status LogTracker::CheckLog() {
  MutexLock lock(mutex_);
  const std::shared_ptr<DiskFile> log = log_;
  const std::string path = path_;
  lock.Unlock();
  if (!log) return {};
  const Result<std::unique_ptr<DiskFile>> named = files_.Open(path, Files::Mode::kRead);
  const bool gone = named ? (*named)->Number() != log->Number() : named.error().code == ErrorCode::kNotFound;
  TRY_ASSIGN(const uint64_t size, log->Size());
  const bool same = std::exchange(checked_path_, path) == path;
  const bool shorter = std::exchange(checked_size_, size) > size && same;
  lock.Lock();
  // Ignore the result if LevelDB has begun a new log meanwhile, since it then deletes the old one itself.
  if (path != path_ || !(gone || shorter)) return {};
  return Fail(ErrorCode::kCorrupt,
              path + (gone ? " was deleted or replaced" : " was cut short") + " while it was written");
}

void LogTracker::ReportTo(Metrics& metrics) {
  stalls_ = &metrics.histogram("shoal_metaserver_db_stall_seconds",
                               "Time for which writes to LevelDB have waited for its compactions");
  table_bytes_ = &metrics.counter("shoal_metaserver_db_compaction_bytes_total",
                                  "Bytes of tables that LevelDB has written, from memory and by merging others");
}

void LogTracker::Wrote() {
  const auto since = std::exchange(stalled_since, std::nullopt);
  if (Histogram* stalls = stalls_; stalls && since) stalls->Record(Now() - *since);
}

void LogTracker::KeepFiles(const void* reader, std::optional<std::set<std::string>> names) {
  const MutexLock lock(kept_mutex_);
  if (names && names->empty()) kept_.erase(reader);
  else kept_[reader] = std::move(names);
}

void LogTracker::ReleaseFile(const void* reader, const std::string& name) {
  const MutexLock lock(kept_mutex_);
  if (const auto by = kept_.find(reader); by != kept_.end() && by->second) by->second->erase(name);
}

int TablesToKeepOpen() {
  constexpr size_t kMost = 50000;  // LevelDB's maximum (SanitizeOptions in its db/db_impl.cc)
  return static_cast<int>(std::min(AllowDescriptors(4 * kMost) / 4, kMost));
}

void LogTracker::FailSyncsForTest() {
  const MutexLock lock(mutex_);
  fail_ = true;
}

}  // namespace shoal::meta
