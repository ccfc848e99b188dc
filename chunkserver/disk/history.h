// History: what a data directory remembers of itself, so that an older copy of it, or of a file in it, is recognised
// (docs/internals/old-copies.md).
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/suspects.h"
#include "chunkserver/replica/history_file.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Keeps DIR/history and the suspects. A directory in which that file can't be made works without it, and has no
// mark. Owner: the Disk. Any thread; what waits for the disk says so.
class History {
 public:
  using Name = Suspects::Name;

  History(Files& files, std::string directory);

  Suspects& suspects() { return suspects_; }
  const Suspects& suspects() const { return suspects_; }

  // ---- start and stop, in this order; all wait for the disk ----

  // Reads what the last process left, unless that is another directory's. False: it did not stop cleanly.
  bool Open(const DirectoryIdentity& identity);
  // `kept`: the last process kept this file, as programs of earlier versions do not.
  void SetRun(uint64_t run, bool kept);
  // Whether somebody else has changed a file with these times since the last process began to use the directory.
  bool WasReplaced(const FileTimes& times);
  // Before a replica is changed. `all` are in the directory, `count` of them; those in `replaced` become suspects,
  // durably.
  void Begin(const ReplicaIndex& all, size_t count, const std::vector<Name>& replaced);
  // All replicas are durable, and nothing is written any more.
  Status End();
  bool was_clean() const { return before_ && before_->clean; }
  bool was_killed() const { return before_ && !before_->clean; }
  int64_t started_before_ns() const { return before_ ? before_->started_ns : 0; }

  // Waits for the disk; durable when it returns.
  Status SetIdentity(const DirectoryIdentity& identity);

  // What has become of the file while this process runs.
  enum class Fate { kUntouched, kGone, kPutBack };
  // Waits for the disk. kPutBack is told once.
  Fate Look();
  // Waits for the disk: writes the file again if it is not as it was left, and keeps time and suspects up to date.
  void Upkeep(Fate fate);

  // ---- marks ----

  // The chunk's replica is about to get a new dirty region; or it has got none after all.
  void Touch(ChunkId chunk);
  void Untouch(ChunkId chunk);
  // The replica's table is about to change. Until Wrote it need not show the last write: else a kill in between would
  // make it a suspect, which gives way to copies that a power cut has left with less.
  void WillWrite(const Name& name, ChunkVersion version);
  // A replica that was there before has been written. Into the page cache only.
  void Wrote(const Name& name, ChunkVersion version, LastWrite write);
  // Of that version. Of replicas that were written long ago it is forgotten.
  std::optional<LastWrite> LastWriteOf(const Name& name, ChunkVersion version) const;

  // Whether the mark should rise now, which it does at most once in `interval` while writes go on. True: Advance must
  // follow.
  bool BeginAdvance(Duration interval);
  // Waits for the disk. The mark becomes higher than it is, and than `above`: durably, and after all suspects.
  Status Advance(uint64_t above = 0);
  // What the metaserver is to know. A plain value.
  struct Position {
    uint64_t disk = 0;  // 0: it has no mark
    uint64_t mark = 0;
    std::set<uint64_t> touched;
    int64_t started_ns = 0;
    bool operator==(const Position&) const = default;
  };
  Position position() const;
  bool written() const;  // since the mark rose
  // Called when there is news of these two, on any thread, with a lock held.
  void OnNews(std::function<void()> callback);

  // Waits for the disk; not durable.
  void Witness(WitnessedMarks marks);
  WitnessedMarks witnessed() const;

  // Logs a sentence for the operator, and keeps it for the metaserver's events.
  void Tell(std::string finding);
  std::vector<std::string> TakeFindings();

 private:
  std::string path() const { return directory_ + "/" + kHistoryName; }
  bool IsAsAtStop();
  Status OpenFile();
  Fate LookAtFile();
  Status Write(HistoryHeader header, bool exact);
  void Note(const Name& name, LastWrite write);
  std::shared_ptr<DiskFile> file() const;

  Files& files_;
  const std::string directory_;
  Suspects suspects_;
  // Set by the start.
  std::optional<HistoryHeader> before_;
  bool judge_times_ = false;
  std::optional<bool> as_at_stop_;

  std::mutex writing_;  // held while the header is read or written; guards what follows; taken before mutex_
  HistoryHeader header_;
  bool begun_ = false;
  bool stored_ = false;    // the file holds header_
  bool put_back_ = false;  // not yet told

  std::mutex noting_;  // held while a LastWrite changes, as chunks share places; taken before mutex_

  mutable std::mutex mutex_;  // guards what follows
  std::shared_ptr<DiskFile> file_;
  std::vector<LastWrite> last_writes_;
  WitnessedMarks witnessed_;
  uint64_t disk_ = 0, mark_ = 0;                 // durable
  int64_t started_ns_ = 0;                       // likewise
  std::set<uint64_t> touched_, touched_before_;  // since, and before, the next mark was begun
  bool written_ = false, resumed_ = false, advancing_ = false;
  SteadyTime last_write_, last_advance_, last_resumed_;
  std::function<void()> on_news_;
  std::vector<std::string> findings_;
};

}  // namespace shoal
