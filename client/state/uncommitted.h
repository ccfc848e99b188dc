// Uncommitted: the effects of this client's writes on a file that it has not yet committed to the metaserver.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "client/base/attr.h"
#include "client/journal/journal.h"
#include "common/base/ids.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Summarizes the writes sent to one chunk that have not been committed to the metaserver yet.
struct SentChunk {
  ChunkId chunk;
  uint64_t changes = 0;  // rises with each update of this struct, so that a commit can tell if it was updated meanwhile
  bool applied = false;  // the chunkservers have applied at least one write
  bool first = false;    // the chunk held no data before these writes
  bool torn = false;     // an abandoned write may have left bytes beyond the end of the file
  // The number of blocks with data, as the first replica of the write chain reported it for its latest write. Unset if
  // it has reported none.
  std::optional<uint32_t> blocks;
  std::pair<uint32_t, uint64_t> counted;  // chunk version and write number that `blocks` is from
  // The file offset behind a byte of these writes that is not zero, as late as possible; 0 if none is known.
  uint64_t nonzero_end = 0;
  bool overwrote = false;  // these writes may have replaced earlier bytes
  bool under_way = false;  // only in a Commit's copy: the commit may not cover all writes that were sent to the chunk
};

// Holds the changes that write(2) has made to a file's size, times and set-id bits, which this client shows at once.
// COMMIT_WRITE requests, one at a time, report to the metaserver what the chunkservers have applied so far. Owner: the
// file's InodeState; used on the engine's event loop.
class Uncommitted {
 public:
  // ---- the journal ----

  // Mirrors this state in `record`, in the mount's crash journal. Loads anything that the mount's previous process left
  // there, so that it gets committed.
  void Attach(Journal* journal, FileRecord& record);
  void Inherit(JournalEntry entry, SteadyTime now);
  // Records in the crash journal that a write to chunk `index` at `version` is about to be sent. Call it after Send.
  // Unless the write is `repeatable` from the journal's data, the record also says that a crash may leave stray bytes
  // beyond the end of the file.
  void RecordUnsettled(uint64_t index, ChunkVersion version, bool repeatable);
  void RecordSettled(uint64_t index);

  // ---- writes accepted from the application, whether sent yet or not ----
  void Write(int64_t now_ns) { mtime_ns_ = now_ns; }
  // Records a write at time `now_ns` that makes the file at least `end` bytes long.
  void Write(uint64_t end, int64_t now_ns);
  void Reach(uint64_t end) { end_ = std::max(end_, end); }
  // Adds `uid` to the users whom the next commit reports to the metaserver as having written the file. Several users
  // may write through one mount.
  void AddEditor(uint32_t uid) {
    if (std::ranges::find(editors_, uid) == editors_.end()) editors_.push_back(uid);
  }
  bool HasEditorBesides(uint32_t uid) const {
    return std::ranges::any_of(editors_, [uid](uint32_t editor) { return editor != uid; });
  }
  const std::vector<uint32_t>& editors() const { return editors_; }
  // Call this when the application sets the file's mtime. If uncommitted writes have an mtime pending, replaces it, so
  // that their commit does not undo the application's change.
  void SetMtime(int64_t mtime_ns);
  // Makes the next commit clear the set-id bits, because `writer` lacks CAP_FSETID. `gid` is the file's group: a write
  // by one of its members may keep the set-group-id bit.
  void KillSetIds(const Cred& writer, uint32_t gid);
  uint64_t end() const { return end_; }
  // Lowers the uncommitted file size to `end` after a write was refused and its caller got the error. The size still
  // includes all data that the chunkservers have applied.
  void TakeBack(uint64_t end) { end_ = std::max({end, applied_end_, committing_}); }
  bool HasMtime() const { return mtime_ns_ != 0; }
  // Updates `attr`, which came from the metaserver, with the uncommitted size, times and mode.
  void ApplyTo(Attr& attr) const;
  // Forgets the pending size, mtime and sent chunks, so that the metaserver's values apply again. Call it when no write
  // is pending.
  void Settle();

  // ---- sent to the chunkservers ----
  void Send(uint64_t index, ChunkId chunk);
  // Returns whether chunk `index` has writes that were sent but not committed.
  bool HasSent(uint64_t index) const { return sent_.contains(index); }
  // Records that a write to chunk `index` was abandoned, and may have left bytes beyond the end of the file. The next
  // commit reports that.
  void Tear(uint64_t index, SteadyTime now);
  bool IsTorn(uint64_t index) const;

  // ---- applied by the chunkservers, to be committed ----
  void Apply(SteadyTime now);
  // Records that the chunkservers have applied writes up to file offset `end`, so that the next commit raises the
  // file's size to at least that.
  void Apply(uint64_t end, SteadyTime now);
  // Records that the chunkservers have applied a write to this chunk. `first` says that the chunk held no data before.
  void Arrive(uint64_t index, ChunkId chunk, bool first);
  // Records what an applied write to chunk `index` has put at the file's end. It begins at file offset `begin`, and
  // `nonzero_end` is as in SentChunk. `size` is the file's committed size.
  void NoteEnd(uint64_t index, uint64_t begin, uint64_t nonzero_end, uint64_t size);
  // Records how many of the chunk's blocks hold data, as the reply to write `number` at chunk `version` reported it.
  // Does nothing if the reply to a later write has already reported a count.
  void CountBlocks(uint64_t index, ChunkVersion version, uint64_t number, uint32_t blocks);
  const std::map<uint64_t, SentChunk>& sent() const { return sent_; }
  bool HasFirst(uint64_t index, ChunkId chunk) const;
  uint64_t applied_end() const { return applied_end_; }
  // Records that all writes have ended which were accepted when end() returned `end`. The next commit covers them,
  // whatever has been written since.
  void Reached(uint64_t end) { reached_ = std::max(reached_, std::min(end, applied_end_)); }
  // Returns the size that a commit may report, given `unstored`, the first offset beyond the committed size for which a
  // write is pending. Writes to different chunks are applied in any order, and a size must not cover a missing one.
  uint64_t StoredEnd(uint64_t unstored) const;
  // IsPending returns whether there is something to commit. Age returns how long that has been waiting.
  bool IsPending() const { return pending_; }
  Duration Age(SteadyTime now) const { return now - pending_since_; }
  // Returns whether only timestamps remain to be committed, given that the metaserver has the file size `size`.
  bool OnlyTimes(uint64_t size) const;

  // ---- the commit ----
  // The contents of one COMMIT_WRITE request.
  struct Commit {
    uint64_t end = 0;
    int64_t mtime_ns = 0;
    bool kill_set_ids = false;
    std::map<uint64_t, SentChunk> chunks;  // keyed by the chunk's index in the file

    uint64_t NonzeroEnd() const;  // for CommitWriteRequest
  };
  // Starts a commit of the size StoredEnd(unstored). What has been applied beyond that size stays pending, as of `now`.
  Commit Begin(uint64_t unstored = UINT64_MAX, SteadyTime now = {});
  // Finishes a commit, and forgets the changes that it has reported to the metaserver. `idle` says that no other write
  // is pending; otherwise the mtime is kept for the next commit.
  void End(const Commit& commit, bool idle);
  // Returns whether a commit is in flight, or an atomic append, which ends with a commit.
  bool IsUnderWay() const { return under_way_; }

  // ---- atomic append of a record; requires that no other write is pending ----
  // Starts an atomic append. No other commit may start until the append calls Begin for its own.
  void BeginRecord(int64_t now_ns);
  // Abandons an atomic append; call it instead of End. With `tell`, the next commit reports that the chunks written to
  // may have stray bytes beyond the end of the file.
  void DropRecord(bool tell, SteadyTime now);

  // Returns the credentials for the commit in flight: those of the user whose write clears the set-id bits, or else
  // `writer`, who opened the file for writing.
  const Cred& Committer(const Cred& writer) const { return killing_ ? killer_ : writer; }

 private:
  void RecordSent(uint64_t index);

  uint64_t end_ = 0;
  Journaled<int64_t> mtime_ns_;  // time of the last uncommitted write; 0 if there is none
  bool kill_set_ids_ = false;
  bool killing_ = false;  // the commit in flight clears the set-id bits
  Cred killer_;
  std::vector<uint32_t> editors_;

  bool pending_ = false;
  SteadyTime pending_since_{};
  uint64_t applied_end_ = 0;
  uint64_t reached_ = 0;  // at most applied_end_
  std::map<uint64_t, SentChunk> sent_;
  bool under_way_ = false;
  uint64_t committing_ = 0;  // the size that the commit in flight reports

  Journal* journal_ = nullptr;
  // This state's copy in the crash journal. It keeps the values of a commit in flight until that commit ends.
  FileRecord* record_ = nullptr;
  std::map<uint64_t, JournalEntry> sent_records_;
};

}  // namespace shoal::client
