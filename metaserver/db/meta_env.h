// LogTracker: makes LevelDB's log durable in the right order, and on demand.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "common/base/metrics.h"
#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/os/files.h"
#include "metaserver/db/compaction_gate.h"
#include "metaserver/db/state_files.h"

namespace leveldb {
class Comparator;
class Env;
}  // namespace leveldb

namespace shoal::meta {

// Wraps LevelDB's Env to add the syncs that LevelDB omits. When a new log is created, it syncs the previous log and the
// directory. It also syncs the directory when a table is created, before a manifest can name it, and when CURRENT is
// replaced, before the old manifest's files are deleted.
//
// Tables are read with pread, so each open table uses a file descriptor. LevelDB would map them, and an unreadable
// sector would then kill the process with SIGBUS.
//
// Must outlive the database. Sync may be called on any thread.
class LogTracker {
 public:
  explicit LogTracker(std::string dir, StateFiles files = {});
  ~LogTracker();

  const std::string& dir() const { return dir_; }
  leveldb::Env* env();
  CompactionGate& compactions() { return compactions_; }
  // Makes all earlier writes durable, by an fdatasync of the current log. Don't retry after an error: the kernel marks
  // the pages that failed to reach the disk as clean.
  Status Sync();
  // Fails with kCorrupt if the current log was deleted or replaced, or has shrunk since the last call. Call on one
  // thread at a time.
  Status CheckLog();
  // Returns how many logs have been begun so far. LevelDB begins one when it opens, and whenever its memtable is full.
  uint64_t rotations() const { return rotations_.load(std::memory_order_relaxed); }
  // Starts counting write stalls and the bytes of new tables in `metrics`, which must outlive this object.
  void ReportTo(Metrics& metrics);
  // Records the stall time if LevelDB delayed the last write. Call after each write, on the thread that made it.
  void Wrote();
  // Keeps LevelDB from deleting the named files while `reader` needs them. nullopt protects all files; an empty set
  // ends the protection. LevelDB makes up for skipped deletions after a later compaction.
  void KeepFiles(const void* reader, std::optional<std::set<std::string>> names);
  void ReleaseFile(const void* reader, const std::string& name);
  // For tests: makes all further calls of Sync fail.
  void FailSyncsForTest();

 private:
  friend class MetaEnv;
  Result<std::unique_ptr<DiskFile>> OpenToRead(const std::string& path) {
    return files_.Open(path, Files::Mode::kRead);
  }
  Status Rotated(const std::string& path);
  Status SyncNames() { return files_.SyncDirectory(dir_); }

  const std::string dir_;
  Files& files_;
  CompactionGate compactions_;
  std::unique_ptr<leveldb::Env> env_;
  Mutex mutex_;
  // Our own descriptor of the current log; shared, so that a Sync can outlast a log switch.
  std::shared_ptr<DiskFile> log_ SHOAL_GUARDED_BY(mutex_);
  std::string path_ SHOAL_GUARDED_BY(mutex_);
  bool fail_ SHOAL_GUARDED_BY(mutex_) = false;
  std::string checked_path_;  // the log that CheckLog examined last
  uint64_t checked_size_ = 0;
  std::atomic<uint64_t> rotations_{0};
  std::atomic<Histogram*> stalls_{nullptr};
  std::atomic<Counter*> table_bytes_{nullptr};
  Mutex kept_mutex_;  // guards kept_; held while a file is deleted
  std::map<const void*, std::optional<std::set<std::string>>> kept_ SHOAL_GUARDED_BY(kept_mutex_);
};

// While an instance exists, LevelDB's reads on this thread fail rather than wait for the disk. They use only tables
// that are already open, and pages in the kernel's cache.
class CachedReadsOnly {
 public:
  CachedReadsOnly();
  ~CachedReadsOnly();
  static bool applies();  // returns whether an instance exists on this thread
  CachedReadsOnly(const CachedReadsOnly&) = delete;
  CachedReadsOnly& operator=(const CachedReadsOnly&) = delete;
};

// Returns a comparator with the order and name of LevelDB's default one, which counts its calls per thread. LevelDB
// offers no other way to learn how many deleted records an iterator has skipped.
const leveldb::Comparator* CountingComparator();
uint64_t ComparisonsOfThread();

// Returns the value for LevelDB's max_open_files: a quarter of this process's descriptor limit (half is for
// connections), up to LevelDB's maximum of 50,000. If there are more tables, a read from a closed one must first reload
// its index and filter. Those are about 2% of the table, which is also the memory that an open table takes.
int TablesToKeepOpen();

}  // namespace shoal::meta
