// History: the records by which a chunkserver notices that its data directory, or a file in it, was replaced by an
// older copy (docs/internals/old-copies.md).
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/suspects.h"
#include "chunkserver/replica/history_file.h"
#include "common/base/mutex.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Maintains DIR/history and the list of suspects (replicas that may be outdated). The file holds the mark, a counter
// that rises with writes, so that an old copy of the directory has a lower one. If the file can't be created, the
// directory works without a mark. Owned by the Disk. Thread-safe. WillWrite and Wrote may block on the disk; other
// methods that do say so.
class History {
 public:
  using Name = Suspects::Name;

  History(Files& files, std::string directory);

  Suspects& suspects() { return suspects_; }
  const Suspects& suspects() const { return suspects_; }

  // ---- Startup and shutdown. Call these in this order; they may block on the disk. ----

  // Reads DIR/history, and ignores it if it belongs to another server. Returns false if the file shows that the
  // previous process did not stop cleanly.
  bool Open(const DirectoryIdentity& identity);
  // Sets the directory's run number, which changes after each unclean stop, for storing in DIR/history. `kept` says
  // that the previous server process maintained DIR/history; old releases don't. If `kept` is false, WasReplaced always
  // returns false.
  void SetRun(uint64_t run, bool kept);
  // Returns whether a file's `times` show that another program has changed it since the previous chunkserver process
  // began to use the directory.
  bool WasReplaced(const FileTimes& times);
  // Records that this process uses the directory, and durably marks the replicas in `replaced` as possibly outdated.
  // `all` lists the directory's `count` replicas. Call this before changing any replica.
  void Begin(const ReplicaIndex& all, size_t count, const std::vector<Name>& replaced);
  // Records a clean stop. Requires that all replicas are durable and that no more writes follow.
  Status End();
  bool was_clean() const { return before_ && before_->clean; }
  bool was_killed() const { return before_ && !before_->clean; }
  // Returns a time at most 30 s before the last crash, even if the server has stopped cleanly since. 0: none is known.
  int64_t crashed_ns() const { return crash_.seen_ns; }
  int64_t started_before_ns() const { return before_ ? before_->started_ns : 0; }
  // Returns a time at which the previous process still used the directory, at most 30 s before its end, or 0.
  int64_t seen_before_ns() const { return before_ ? before_->seen_ns : 0; }
  // Call when the directory, as this process found it, turns out to be an older copy, and before its replicas are made
  // suspect. If no file looks copied or replaced, it is a snapshot of the whole disk, and snapshot_ns() then returns a
  // time before that was taken. Otherwise snapshot_ns() stays 0: a copy that is made file by file has no single time.
  void NoteRolledBack() { snapshot_ns_ = judge_times_ && suspects_.empty() ? seen_before_ns() : 0; }
  int64_t snapshot_ns() const { return snapshot_ns_; }

  // Updates the copy of the directory's identity in DIR/history. Blocks until it is durable.
  Status SetIdentity(const DirectoryIdentity& identity);

  // What has happened to DIR/history while this process runs: nothing, deleted or damaged, or replaced by a copy.
  enum class Fate { kUntouched, kGone, kPutBack };
  // Checks whether another program has deleted, damaged or replaced DIR/history. Blocks on the disk. Also returns
  // kPutBack, once, if an earlier write of the header had found the file replaced.
  Fate Look();
  // Recreates DIR/history unless `fate` is kUntouched, and keeps its timestamp and DIR/suspects up to date. Blocks on
  // the disk.
  void Upkeep(Fate fate);

  // ---- Tracking writes ----

  // Touch lists the chunk as recently written, so that the metaserver knows which replicas may lack writes if this
  // server crashes. Call it before a write to a region that is not yet flagged as dirty. Untouch undoes that if the
  // write flagged no region after all.
  void Touch(ChunkId chunk);
  void Untouch(ChunkId chunk);
  // Suspends the comparison of a replica with its last write in DIR/history, until Wrote is called. Call before
  // changing the replica's checksum table. Otherwise a process killed in mid-write would leave a replica that looks
  // like an old copy, and a recovery would prefer other replicas, even ones that lost data in a power cut.
  void WillWrite(const Name& name, ChunkVersion version);
  // Records a write to an existing replica in DIR/history, without syncing the file.
  void Wrote(const Name& name, ChunkVersion version, LastWrite write);
  // Returns the last recorded write to this version of the replica. Returns nothing if there is none, or if another
  // replica's record has overwritten it.
  std::optional<LastWrite> LastWriteOf(const Name& name, ChunkVersion version) const;

  // Returns whether the mark (the directory's write progress counter) should rise now; if true, the caller must call
  // Advance. During steady writes that is normally once per `interval`.
  bool BeginAdvance(Duration interval);
  // Durably raises the mark (the directory's write progress counter) above both its current value and `above`. Saves
  // the list of possibly outdated replicas first. Blocks on the disk.
  Status Advance(uint64_t above = 0);
  // The directory's write progress, as reported to the metaserver.
  struct Position {
    uint64_t disk = 0;  // the directory's random id; 0 if it has no history file
    uint64_t mark = 0;
    std::set<uint64_t> touched;
    int64_t started_ns = 0;
    bool operator==(const Position&) const = default;
  };
  Position position() const;
  bool written() const;  // whether a replica was written since the write progress counter last rose
  // Sets a callback that runs when there is news for the metaserver: position() or written() has changed, or a warning
  // was queued by Tell. The callback runs on any thread, with this object's lock held.
  void OnNews(std::function<void()> callback);

  // Stores the write progress counters of other servers' directories in DIR/history. Blocks, but does not sync.
  void Witness(WitnessedMarks marks);
  WitnessedMarks witnessed() const;

  // Logs a warning for the operator, and queues it for TakeFindings, by which it reaches the metaserver's event log.
  void Tell(std::string finding);
  std::vector<std::string> TakeFindings();

 private:
  std::string path() const { return directory_ + "/" + kHistoryName; }
  bool IsAsAtStop();
  Status OpenFile();
  Fate LookAtFile() SHOAL_REQUIRES(writing_);
  Status Write(HistoryHeader header, bool exact) SHOAL_REQUIRES(writing_);
  void Note(const Name& name, LastWrite write);
  std::shared_ptr<DiskFile> file() const;

  Files& files_;
  const std::string directory_;
  Suspects suspects_;
  // These four fields are set during startup. before_ is the header that the previous process left in DIR/history.
  std::optional<HistoryHeader> before_;
  LastCrash crash_;
  bool judge_times_ = false;
  std::optional<bool> as_at_stop_;
  std::atomic<int64_t> snapshot_ns_{0};

  Mutex writing_;  // held while the header is read or written; guards what follows; taken before mutex_
  HistoryHeader header_;
  bool begun_ SHOAL_GUARDED_BY(writing_) = false;
  bool stored_ SHOAL_GUARDED_BY(writing_) = false;  // header_ has been written to DIR/history
  // Another program has replaced DIR/history, and Look has not reported that yet.
  bool put_back_ SHOAL_GUARDED_BY(writing_) = false;

  // Held while an entry of last_writes_ changes, since several chunks map to the same entry. Taken before mutex_.
  Mutex noting_;

  mutable Mutex mutex_;  // guards what follows
  std::shared_ptr<DiskFile> file_ SHOAL_GUARDED_BY(mutex_);
  std::vector<LastWrite> last_writes_;
  WitnessedMarks witnessed_;
  uint64_t disk_ = 0, mark_ = 0;  // the directory's id and write progress counter, as stored durably
  int64_t started_ns_ = 0;        // when the server process began to use the directory, as stored durably
  // Recently written chunks, which are reported to the metaserver. When Advance begins to raise the write progress
  // counter, touched_ moves to touched_before_, which is cleared once the new value is durable.
  std::set<uint64_t> touched_ SHOAL_GUARDED_BY(mutex_), touched_before_ SHOAL_GUARDED_BY(mutex_);
  bool written_ SHOAL_GUARDED_BY(mutex_) = false, resumed_ SHOAL_GUARDED_BY(mutex_) = false,
                advancing_ SHOAL_GUARDED_BY(mutex_) = false;
  SteadyTime last_write_ SHOAL_GUARDED_BY(mutex_), last_advance_ SHOAL_GUARDED_BY(mutex_),
      last_resumed_ SHOAL_GUARDED_BY(mutex_);
  std::function<void()> on_news_ SHOAL_GUARDED_BY(mutex_);
  std::vector<std::string> findings_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
