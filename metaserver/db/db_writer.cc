#include "metaserver/db/db_writer.h"

#include <leveldb/db.h>
#include <leveldb/write_batch.h>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/base/yielder.h"
#include "common/os/durable_mark.h"
#include "metaserver/db/advice.h"
#include "metaserver/db/meta_env.h"

namespace shoal::meta {
namespace {

constexpr auto kSpin = 50us;  // the writer thread polls for more work this long before it sleeps
// Once this many bytes were written to the current 16 MiB memtable (`write_buffer_bytes` in options.h), writes move
// from the event loop to the writer thread, since LevelDB may block when the memtable fills.
constexpr size_t kQuickBytes = 7 << 20;
// A write batch of more bytes than this goes to the writer thread, since writing it on the event loop would cost more
// than the handoff.
constexpr size_t kQuickGroup = 16 << 10;
// With this many level-0 files or more, writes go to the writer thread, because LevelDB delays writes at 8 files.
constexpr int kLevel0Files = 6;
constexpr int kWritesPerCheck = 200;
constexpr auto kSlowWrite = 3ms;
constexpr auto kSlowPause = 100ms;
constexpr const char* kRestart = "repair the disk and restart the metaserver";

Error ReadOnlyError(const std::string& why, const std::string& next) {
  return Error{ErrorCode::kReadOnly,
               "the file system is read-only, as the metadata could not be written: " + why + " (" + next + ")"};
}

// For a damaged table, advises a repair. A restart would help only until LevelDB tries to compact that table again.
Error ReadOnlyError(const leveldb::Status& status, const std::string& dir) {
  return ReadOnlyError(status.ToString(), status.IsCorruption() ? HowToRepair(dir) : kRestart);
}

}  // namespace

DbWriter::DbWriter(EventLoop& loop, leveldb::DB* db, LogTracker* log, Duration sync_interval)
    : loop_(loop), db_(db), log_(log), sync_interval_(sync_interval), queue_(std::make_unique<leveldb::WriteBatch>()) {}

DbWriter::~DbWriter() { Stop(); }

void DbWriter::Start(Listener listener) {
  listener_ = std::move(listener);
  writer_ = std::thread([this] { WriteLoop(); });
  syncer_ = std::thread([this] { SyncLoop(); });
}

void DbWriter::Stop() {
  if (!writer_.joinable()) return;
  {
    const MutexLock lock(mutex_);
    stop_ = true;
  }
  work_.NotifyOne();
  writer_.join();
  {
    const MutexLock lock(sync_mutex_);
    sync_stop_ = true;
  }
  sync_work_.NotifyOne();
  syncer_.join();
  *alive_ = false;
  if (failed_) return;
  const TxnId written(written_.load());
  const Status synced = log_->Sync();
  if (!synced) LogError("the metadata could not be synced: {}", synced.error().message);
  listener_.logged(written);
  if (synced && mark_) mark_->Raise(written.value);
  if (synced) listener_.durable(written);
}

void DbWriter::Abandon() {
  const MutexLock lock(mutex_);
  failed_ = true;
}

void DbWriter::Failed(const Error& error) {
  Abandon();
  listener_.failed(error);
}

void DbWriter::Report(Callback report) {
  loop_.Post([alive = alive_, report = std::move(report)]() mutable {
    if (*alive) report();
  });
}

void DbWriter::Write(TxnId last, leveldb::WriteBatch& group) {
  const bool quick = QuickNow() && group.ApproximateSize() <= kQuickGroup;
  MutexLock lock(mutex_);
  if (failed_) return group.Clear();
  if (quick && !writing_ && queued_ == taken_) {
    lock.Unlock();
    return WriteHere(last, group);
  }
  quick_bytes_ += group.ApproximateSize();
  queue_->Append(group);
  group.Clear();
  queued_ = last;
  work_waits_.store(true, std::memory_order_release);
  const bool wake = writer_sleeps_;
  lock.Unlock();
  if (wake) work_.NotifyOne();
}

// ---- writing on the loop ----

// Returns whether a LevelDB write is unlikely to block now, so that it may run on the event loop.
bool DbWriter::QuickNow() {
  if (Now() < not_quick_until_) return false;
  const uint64_t rotations = log_->rotations();
  if (rotations != seen_rotations_) {
    seen_rotations_ = rotations;
    quick_bytes_ = 0;
    until_check_ = 0;
  }
  if (quick_bytes_ > kQuickBytes) return false;
  if (--until_check_ < 0) {
    std::string files;
    if (db_->GetProperty("leveldb.num-files-at-level0", &files) && std::stoi(files) >= kLevel0Files) {
      not_quick_until_ = Now() + kSlowPause;
      return false;
    }
    until_check_ = kWritesPerCheck;
  }
  return true;
}

void DbWriter::WriteHere(TxnId last, leveldb::WriteBatch& group) {
  const auto start = Now();
  quick_bytes_ += group.ApproximateSize();
  const leveldb::Status status = db_->Write(leveldb::WriteOptions(), &group);
  log_->Wrote();
  group.Clear();
  const auto end = Now();
  if (end - start > kSlowWrite) not_quick_until_ = end + kSlowPause;
  if (!status.ok()) return Failed(ReadOnlyError(status, log_->dir()));
  FAULT_POINT("commit:logged");
  written_.store(last.value);
  listener_.logged(last);
}

// ---- writing on the thread ----

void DbWriter::WriteLoop() {
  auto batch = std::make_unique<leveldb::WriteBatch>();
  bool worked = false;
  Yielder yielder;
  while (true) {
    if (worked) yielder.Until(kSpin, [this] { return work_waits_.load(std::memory_order_acquire); });
    TxnId last;
    {
      MutexLock lock(mutex_);
      writing_ = false;
      writer_sleeps_ = true;
      while (!stop_ && queued_ <= taken_) work_.Wait(lock);
      writer_sleeps_ = false;
      if (failed_ || queued_ == taken_) return;
      batch.swap(queue_);
      last = taken_ = queued_;
      writing_ = worked = true;
      work_waits_.store(false, std::memory_order_relaxed);
    }
    const leveldb::Status status = db_->Write(leveldb::WriteOptions(), batch.get());
    log_->Wrote();
    batch->Clear();
    // On an error the thread exits with `writing_` still set, so that the event loop does not write either.
    if (!status.ok()) return Report([this, error = ReadOnlyError(status, log_->dir())] { Failed(error); });
    written_.store(last.value);
    Report([this, last] { listener_.logged(last); });
  }
}

void DbWriter::Sync() {
  {
    const MutexLock lock(sync_mutex_);
    if (sync_wanted_) return;
    sync_wanted_ = true;
  }
  sync_work_.NotifyOne();
}

void DbWriter::SyncLoop() {
  uint64_t synced = 0;
  MutexLock lock(sync_mutex_);
  while (true) {
    const auto deadline = CondVar::After(sync_interval_);
    while (!sync_stop_ && !sync_wanted_ && sync_work_.WaitUntil(lock, deadline)) continue;
    if (sync_stop_) return;
    sync_wanted_ = false;
    const uint64_t target = written_.load();
    if (target == synced) continue;
    lock.Unlock();
    const Status status = log_->Sync();
    if (!status) return Report([this, why = status.error().message] { Failed(ReadOnlyError(why, kRestart)); });
    FAULT_POINT("commit:synced");
    synced = target;
    Report([this, target] { listener_.durable(TxnId(target)); });
    if (mark_) mark_->Raise(target);  // after the report, so that waiters are not delayed by this
    lock.Lock();
  }
}

}  // namespace shoal::meta
