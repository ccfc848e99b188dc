// Uncommitted: what writing here has made of a file, until the metaserver knows it.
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

// What was sent to one chunk since everything there was committed. A plain value.
struct SentChunk {
  ChunkId chunk;
  uint64_t changes = 0;  // how often something here has changed
  bool applied = false;  // something has arrived
  bool first = false;    // ... which is the chunk's first data
  bool torn = false;     // something was given up that may have arrived in part, behind the end of the file
  // How many of its blocks have data, as its head said of the last write that it numbered; nothing: it did not say.
  std::optional<uint32_t> blocks;
  std::pair<uint32_t, uint64_t> counted;  // the version and the number of that write
  bool under_way = false;                 // of a Commit: not everything was answered by then
};

// Size, times and set-id bits change with write(2), and whoever asks this client sees them at once. The metaserver is
// told by COMMIT_WRITE, one at a time, of what the chunkservers have applied by then: a size is never committed before
// the data below it. Owner: the file's InodeState; lives on the engine's loop. No errors.
class Uncommitted {
 public:
  // ---- the journal ----

  // What a predecessor has left in the record is to be committed.
  void Attach(Journal* journal, FileRecord& record);
  void Inherit(JournalEntry entry, SteadyTime now);
  // After Send: a write at this version is about to leave. `repeatable`: the journal has its bytes, if it has any.
  void RecordUnsettled(uint64_t index, ChunkVersion version, bool repeatable);
  void RecordSettled(uint64_t index);

  // ---- written, applied or not ----
  void Write(int64_t now_ns) { mtime_ns_ = now_ns; }
  // The file is at least this long.
  void Write(uint64_t end, int64_t now_ns);
  void Reach(uint64_t end) { end_ = std::max(end_, end); }
  // Several users may write through one mount, and one commit tells of them all.
  void AddEditor(uint32_t uid) {
    if (std::ranges::find(editors_, uid) == editors_.end()) editors_.push_back(uid);
  }
  bool HasEditorBesides(uint32_t uid) const {
    return std::ranges::any_of(editors_, [uid](uint32_t editor) { return editor != uid; });
  }
  const std::vector<uint32_t>& editors() const { return editors_; }
  // The application has set the time after it wrote.
  void SetMtime(int64_t mtime_ns);
  // One without CAP_FSETID writes: the next commit clears the set-id bits. `gid`: the file's group, whose members keep
  // set-group-id.
  void KillSetIds(const Cred& writer, uint32_t gid);
  uint64_t end() const { return end_; }
  // Some of it was refused, and its writer told so: what is left ends here. No commit is under way.
  void TakeBack(uint64_t end) { end_ = std::max(end, applied_end_); }
  bool HasMtime() const { return mtime_ns_ != 0; }
  // Attributes that the metaserver told, as they are with what it does not know.
  void ApplyTo(Attr& attr) const;
  // Nothing is on its way any more: what the metaserver says of size and times counts.
  void Settle();

  // ---- sent to the chunkservers ----
  void Send(uint64_t index, ChunkId chunk);
  // Whether anything was sent to this chunk that is not committed.
  bool HasSent(uint64_t index) const { return sent_.contains(index); }
  // Something that was sent there was given up (SentChunk::torn). The next commit tells it.
  void Tear(uint64_t index, SteadyTime now);
  bool IsTorn(uint64_t index) const;

  // ---- applied by the chunkservers, to be committed ----
  void Apply(SteadyTime now);
  // Data or a longer file.
  void Apply(uint64_t end, SteadyTime now);
  // The chunk has taken something; `first`: its first data.
  void Arrive(uint64_t index, ChunkId chunk, bool first);
  // See SentChunk::blocks.
  void CountBlocks(uint64_t index, ChunkVersion version, uint64_t number, uint32_t blocks);
  const std::map<uint64_t, SentChunk>& sent() const { return sent_; }
  bool HasFirst(uint64_t index, ChunkId chunk) const;
  uint64_t applied_end() const { return applied_end_; }
  // Whether there is something to commit, and for how long.
  bool IsPending() const { return pending_; }
  Duration Age(SteadyTime now) const { return now - pending_since_; }
  // Whether the metaserver, which knows this size, lacks nothing but times.
  bool OnlyTimes(uint64_t size) const;

  // ---- the commit ----
  // What one COMMIT_WRITE says. A plain value.
  struct Commit {
    uint64_t end = 0;
    int64_t mtime_ns = 0;
    bool kill_set_ids = false;
    std::map<uint64_t, SentChunk> chunks;  // by index
  };
  Commit Begin();
  // `idle`: nothing else is on its way to the chunkservers. If something is, it was written before the commit too, and
  // keeps the time.
  void End(const Commit& commit, bool idle);
  // It has failed: what was torn is told by the next one.
  void TellTornAgain(const Commit& commit, SteadyTime now);
  // Also while a record is being appended, which ends with one.
  bool IsUnderWay() const { return under_way_; }

  // ---- a record that is appended: everything else is settled ----
  // From here to Begin nothing is committed.
  void BeginRecord(int64_t now_ns);
  // Instead of End: it is no part of the file. `tell`: what was sent of it stands behind the end, and the next commit
  // tells it.
  void DropRecord(bool tell, SteadyTime now);

  // On whose behalf it is made. `writer`: who has opened the file for writing.
  const Cred& Committer(const Cred& writer) const { return killing_ ? killer_ : writer; }

 private:
  void RecordSent(uint64_t index);

  uint64_t end_ = 0;
  Journaled<int64_t> mtime_ns_;  // of the last write; 0: none
  bool kill_set_ids_ = false;
  bool killing_ = false;  // the commit under way does it
  Cred killer_;
  std::vector<uint32_t> editors_;

  bool pending_ = false;
  SteadyTime pending_since_{};
  uint64_t applied_end_ = 0;
  std::map<uint64_t, SentChunk> sent_;
  bool under_way_ = false;

  Journal* journal_ = nullptr;
  FileRecord* record_ = nullptr;  // it also has what the commit under way tells
  std::map<uint64_t, JournalEntry> sent_records_;
};

}  // namespace shoal::client
