// IndexFile: DIR/index, a cache that saves reading every replica's header at startup (docs/internals/formats.md).
#pragma once

#include <atomic>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/disk/replica_index.h"
#include "chunkserver/replica/replica_file.h"
#include "common/base/clock.h"
#include "common/base/mutex.h"
#include "common/rpc/rpc.h"

namespace shoal {

class Disk;

inline constexpr char kIndexName[] = "index";

// The header and state of an undamaged replica file, valid while the file has this mtime and ctime. Stored on disk in
// its in-memory layout.
struct IndexRecord {
  ChunkId chunk{};
  InstanceId instance{};
  int64_t modified_ns = 0, changed_ns = 0;
  // 0 if the file has no dirty regions. Otherwise the directory's run number (Run::server) when the record was made.
  uint64_t dirty_in_run = 0;
  uint64_t bytes = 0;  // disk space allocated to the file
  ChunkVersion version{};
  uint32_t sequence = 0;
  PartLabel part{};

  std::pair<ChunkId, InstanceId> name() const { return {chunk, instance}; }
  bool operator==(const IndexRecord&) const = default;
};
static_assert(sizeof(IndexRecord) == 72);

// A cache of the headers of replicas that have their own files. It is never used to list replicas, and a record is
// valid only while its file's mtime and ctime are unchanged (ReplicaFile makes those durable; see also RunMark::index).
// So an old, foreign, damaged or missing index only costs extra reads. Owned by the Disk. Thread-safe; all methods
// except Changed and BeginIfDue may block on the disk. Errors are logged.
class IndexFile {
 public:
  using Name = ReplicaIndex::Name;
  using Records = std::vector<IndexRecord>;  // sorted by name

  explicit IndexFile(Disk& disk) : disk_(disk) {}

  Records Read(const std::string& cluster) const;
  // Returns the record for `name` if it was made for a file with these times and with no regions flagged as being
  // written, else null.
  const IndexRecord* Find(const Records& records, const Name& name, const FileTimes& times) const;
  // Returns whether anybody has changed the replica's file since this process opened the directory. Also returns true
  // if the file's times can't be read.
  bool WasChanged(const Name& name) const;

  // Returns the times of a replica's file; call this before reading its header. Returns nothing if the replica has no
  // file of its own, or if the file changed so recently that another change might not alter its times.
  std::optional<FileTimes> SettledTimes(const Name& name) const;
  // Remembers the header of `file`, which had these times, for the next save of the index.
  void Learn(const FileTimes& times, ReplicaFile& file);
  // Notes that a replica's file no longer matches the saved index, so that a save becomes due.
  void Changed() { ++changes_; }

  // Starts saving the index and returns true, if a save is due and none is running. The caller must then call Step
  // until it returns false. The steps visit all replica files and read the headers of those that have changed.
  bool BeginIfDue();
  bool Step(const std::string& cluster);
  // Saves the index in one call at shutdown, reading headers for a few seconds at most. Requires that nothing else uses
  // the disk.
  void SaveAtStop(const std::string& cluster);

 private:
  // The state of a save in progress: the records of the old index file, those added by Learn, and those to be written.
  struct Pass {
    Records stored, learnt, saved;
    ReplicaIndex::Cursor cursor;
  };
  std::optional<IndexRecord> RecordOf(const FileTimes& times, ReplicaFile& file) const;
  bool IsSettled(const FileTimes& times) const;
  bool Examine(const IndexEntry& entry, const std::string& cluster);
  void Write(const Records& records, const std::string& cluster);

  Disk& disk_;
  const int64_t opened_ns_ = WallClock();
  std::atomic<uint64_t> changes_{0};
  std::optional<SteadyTime> stop_by_;  // deadline for reading headers; set only by SaveAtStop
  std::optional<Pass> pass_;
  Mutex mutex_;
  Records learnt_ SHOAL_GUARDED_BY(mutex_);  // records added by Learn for the next save; not sorted
  bool saving_ SHOAL_GUARDED_BY(mutex_) = false;
  SteadyTime saved_at_ SHOAL_GUARDED_BY(mutex_) = std::chrono::steady_clock::now();
};

}  // namespace shoal
