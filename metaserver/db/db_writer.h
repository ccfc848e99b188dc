// DbWriter: writes groups of batches to LevelDB, and syncs its log.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "common/base/event_loop.h"
#include "common/os/durable_mark.h"
#include "metaserver/db/commit_sink.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

class LogTracker;  // metaserver/db/meta_env.h: knows the file that LevelDB's log is

// It writes on the loop itself while that means a few microseconds: one system call and some insertions into LevelDB's
// memory table. Whenever LevelDB might wait for something (its memory table is nearly full, its first level grows, the
// last write was slow) a thread of its own writes. Another thread syncs the log: when somebody waits for that, and
// every `sync_interval` at the latest. Stop writes what is queued, and syncs. A failed write or sync is final:
// kReadOnly, with a message that says what to do. Owner: Core, or a member's disk.
class DbWriter final : public CommitSink {
 public:
  DbWriter(EventLoop& loop, leveldb::DB* db, LogTracker* log, Duration sync_interval);
  ~DbWriter() override;
  // Before Start: it is raised after each sync, and outlives this.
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
  void Report(Callback report);  // from a thread
  void Failed(const Error& error);

  EventLoop& loop_;
  leveldb::DB* db_;
  LogTracker* log_;
  const Duration sync_interval_;
  DurableMark* mark_ = nullptr;

  // On the loop.
  Listener listener_;
  uint64_t seen_rotations_ = 0;
  size_t quick_bytes_ = 0;  // written on the loop since the last rotation
  int until_check_ = 0;     // writes
  std::chrono::steady_clock::time_point not_quick_until_{};

  // Shared with the write thread, under mutex_.
  std::mutex mutex_;
  std::condition_variable work_;
  std::unique_ptr<leveldb::WriteBatch> queue_;  // all that wait for it, one after the other
  TxnId queued_, taken_;
  bool writer_sleeps_ = false;
  bool writing_ = false;  // the writer is at work
  bool failed_ = false;   // nothing is written any more
  bool stop_ = false;
  std::atomic<bool> work_waits_{false};

  // Shared with the sync thread, under sync_mutex_.
  std::mutex sync_mutex_;
  std::condition_variable sync_work_;
  bool sync_wanted_ = false;
  bool sync_stop_ = false;
  std::atomic<uint64_t> written_{0};  // the highest number in the operating system
  std::thread writer_, syncer_;
  // Posts that outlive this object see it false; read and written on the loop.
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace shoal::meta
