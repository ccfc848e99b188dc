// DbWriter: writes groups of batches to LevelDB, and syncs its log.
#pragma once

#include <atomic>
#include <memory>
#include <thread>

#include "common/base/event_loop.h"
#include "common/base/mutex.h"
#include "common/os/durable_mark.h"
#include "metaserver/db/commit_sink.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

class LogTracker;  // tracks LevelDB's current log file (metaserver/db/meta_env.h)

// Writes metadata transactions to LevelDB. It writes directly on the event loop while that takes only microseconds: one
// system call and some memtable insertions. A writer thread takes over for large batches, and when LevelDB might block
// (the memtable is filling up, level 0 has many files, or the last write was slow). Another thread syncs the log on
// request, and at least every `sync_interval`. Stop writes what is queued, and syncs. A failed write or sync is
// permanent, and is reported as kReadOnly with advice for the operator. Owner: Core or, with standbys, the object that
// manages this metaserver's disk.
class DbWriter final : public CommitSink {
 public:
  DbWriter(EventLoop& loop, leveldb::DB* db, LogTracker* log, Duration sync_interval);
  ~DbWriter() override;
  // Makes the writer store the number of the last durable transaction in `mark` after each sync. Call before Start;
  // `mark` must outlive this object.
  void Raise(DurableMark* mark) { mark_ = mark; }

  void Start(Listener listener) override;
  void Write(TxnId last, leveldb::WriteBatch& group) override;
  void Sync() override;
  void Abandon() override;
  void Stop() override;

 private:
  bool QuickNow();
  void WriteHere(TxnId last, leveldb::WriteBatch& group);
  void WriteLoop();
  void SyncLoop();
  void Report(Callback report);  // runs `report` on the event loop; for the writer and sync threads
  void Failed(const Error& error);

  EventLoop& loop_;
  leveldb::DB* db_;
  LogTracker* log_;
  const Duration sync_interval_;
  DurableMark* mark_ = nullptr;

  // Used only on the event loop.
  Listener listener_;
  uint64_t seen_rotations_ = 0;
  size_t quick_bytes_ = 0;  // bytes written since LevelDB began its current log
  int until_check_ = 0;     // writes until the next check of level 0's file count
  std::chrono::steady_clock::time_point not_quick_until_{};

  // Shared with the write thread, under mutex_.
  Mutex mutex_;
  CondVar work_;
  // The groups that wait for the writer thread, concatenated.
  std::unique_ptr<leveldb::WriteBatch> queue_ SHOAL_GUARDED_BY(mutex_);
  TxnId queued_ SHOAL_GUARDED_BY(mutex_), taken_ SHOAL_GUARDED_BY(mutex_);
  bool writer_sleeps_ SHOAL_GUARDED_BY(mutex_) = false;
  bool writing_ SHOAL_GUARDED_BY(mutex_) = false;  // the writer thread is writing a batch
  bool failed_ = false;                            // set by a failure or by Abandon; further writes are discarded
  bool stop_ SHOAL_GUARDED_BY(mutex_) = false;
  std::atomic<bool> work_waits_{false};

  // Shared with the sync thread, under sync_mutex_.
  Mutex sync_mutex_;
  CondVar sync_work_;
  bool sync_wanted_ SHOAL_GUARDED_BY(sync_mutex_) = false;
  bool sync_stop_ SHOAL_GUARDED_BY(sync_mutex_) = false;
  std::atomic<uint64_t> written_{0};  // the highest transaction written to the operating system, synced or not
  std::thread writer_, syncer_;
  // Set to false by Stop, so that callbacks still queued on the event loop do nothing. Used only on the loop.
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace shoal::meta
