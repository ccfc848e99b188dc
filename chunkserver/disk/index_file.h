// IndexFile: DIR/index, which spares a start the reading of headers (docs/internals/formats.md).
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/disk/replica_index.h"
#include "chunkserver/replica/replica_file.h"
#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal {

class Disk;

inline constexpr char kIndexName[] = "index";

// What the header and the state of a sound replica file said while the file had these times. A plain value, written as
// it stands in memory.
struct IndexRecord {
  ChunkId chunk{};
  InstanceId instance{};
  int64_t modified_ns = 0, changed_ns = 0;
  uint64_t dirty_in_run = 0;  // Run::server, if it has dirty regions
  uint64_t bytes = 0;         // that it takes
  ChunkVersion version{};
  uint32_t sequence = 0;
  PartLabel part{};

  std::pair<ChunkId, InstanceId> name() const { return {chunk, instance}; }
  bool operator==(const IndexRecord&) const = default;
};
static_assert(sizeof(IndexRecord) == 72);

// A cache of the headers of replicas that have files of their own. It never says which replicas there are, and a record
// counts only while its file has the same mtime and ctime. So the file system's times are the log of what was written
// since (ReplicaFile makes them durable; see also RunMark::index), and an index that is old, foreign, damaged or
// missing only costs reads. Owner: the Disk. Any thread; all but Changed and BeginIfDue wait for the disk. Errors are
// logged.
class IndexFile {
 public:
  using Name = ReplicaIndex::Name;
  using Records = std::vector<IndexRecord>;  // sorted by name

  explicit IndexFile(Disk& disk) : disk_(disk) {}

  Records Read(const std::string& cluster) const;
  // The record that still holds for a file with these times, or null.
  const IndexRecord* Find(const Records& records, const Name& name, const FileTimes& times) const;
  // Whether anybody has changed the replica's file since this process opened the directory.
  bool WasChanged(const Name& name) const;

  // The times of a replica's own file, to be asked before its header is read. Nothing: it has none, or they are too
  // fresh to show the next change.
  std::optional<FileTimes> SettledTimes(const Name& name) const;
  // Keeps what has been read for the next saving.
  void Learn(const FileTimes& times, ReplicaFile& file);
  // A replica's own file is not as the index says.
  void Changed() { ++changes_; }

  // Saving is a pass over the files that reads the headers of those that have changed. One at a time: after true, Step
  // is to be called until that gives false.
  bool BeginIfDue();
  bool Step(const std::string& cluster);
  // A whole pass, when nothing else runs. Headers are read for a few seconds at most.
  void SaveAtStop(const std::string& cluster);

 private:
  // One saving.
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
  std::optional<SteadyTime> stop_by_;  // set when nothing else runs
  std::optional<Pass> pass_;
  std::mutex mutex_;  // guards what follows
  Records learnt_;    // not sorted
  bool saving_ = false;
  SteadyTime saved_at_ = std::chrono::steady_clock::now();
};

}  // namespace shoal
