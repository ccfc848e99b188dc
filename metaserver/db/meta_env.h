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

// Wraps LevelDB's Env. LevelDB itself never syncs a log that it leaves behind when its memory table is full, nor in
// time the directory: when a log is made, before a manifest names a table, before it deletes what only the manifest of
// before needed. Here all that is done when a log or a table is made, and when a manifest has become the current one.
// Tables are read with pread: LevelDB's own way is to map them, and then a sector that can't be read ends the process
// (SIGBUS) instead of a call. So each table that LevelDB keeps open has a descriptor.
//
// Sync makes everything that was written before the call durable. Owner: MetaServer; outlives the database. Sync is
// called on any thread.
class LogTracker {
 public:
  explicit LogTracker(std::string dir, StateFiles files = {});
  ~LogTracker();

  const std::string& dir() const { return dir_; }
  leveldb::Env* env();
  CompactionGate& compactions() { return compactions_; }
  // fdatasync of the current log. An error is final: pages that failed to reach the disk are marked clean.
  Status Sync();
  // kCorrupt: the log that is being written was deleted, replaced or cut short. On one thread at a time.
  Status CheckLog();
  // How many logs were begun so far: changes when LevelDB's memory table was full.
  uint64_t rotations() const { return rotations_.load(std::memory_order_relaxed); }
  // From now on stalls and the bytes of new tables are counted there. It outlives this.
  void ReportTo(Metrics& metrics);
  // After a write, on its thread: counts it if LevelDB has made it wait.
  void Wrote();
  // For a reader of the database's files: LevelDB deletes none of these names, or with nothing given, no file at all.
  // It catches up after its next compaction.
  void KeepFiles(const void* reader, std::optional<std::set<std::string>> names);
  void ReleaseFile(const void* reader, const std::string& name);
  // Tests: the next syncs fail.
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
  // Opened a second time; closed by the last of those who sync it.
  std::shared_ptr<DiskFile> log_ SHOAL_GUARDED_BY(mutex_);
  std::string path_ SHOAL_GUARDED_BY(mutex_);
  bool fail_ SHOAL_GUARDED_BY(mutex_) = false;
  std::string checked_path_;  // by CheckLog
  uint64_t checked_size_ = 0;
  std::atomic<uint64_t> rotations_{0};
  std::atomic<Histogram*> stalls_{nullptr};
  std::atomic<Counter*> table_bytes_{nullptr};
  Mutex kept_mutex_;  // guards kept_; held while a file is deleted
  std::map<const void*, std::optional<std::set<std::string>>> kept_ SHOAL_GUARDED_BY(kept_mutex_);
};

// While one lives, LevelDB's reads on its thread fail rather than wait for the disk: they use only tables that are
// open, and pages that the kernel has.
class CachedReadsOnly {
 public:
  CachedReadsOnly();
  ~CachedReadsOnly();
  static bool applies();  // on this thread
  CachedReadsOnly(const CachedReadsOnly&) = delete;
  CachedReadsOnly& operator=(const CachedReadsOnly&) = delete;
};

// LevelDB's own order of keys, under its name. It counts its calls, which is the only way to learn how many deleted
// records an iterator has passed over.
const leveldb::Comparator* CountingComparator();
uint64_t ComparisonsOfThread();

// How many LevelDB may keep open (Options::max_open_files): a quarter of the descriptors that the system lets this
// process have, up to LevelDB's limit; half are for connections. With fewer than there are tables, a read that is not
// cached first has to read the index and the filter of its table again: some 2% of the table, which is also what an
// open one costs in memory.
int TablesToKeepOpen();

}  // namespace shoal::meta
