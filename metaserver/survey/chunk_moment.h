// A point-in-time view of the chunk records, taken on the namespace thread and scanned on another thread.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "common/proto/record.pb.h"
#include "metaserver/db/chunk_pass.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/txn/applier.h"

namespace shoal::meta {

// The old records of the chunks that have changed since some point in time. A chunk created since has an empty record.
using FormerChunks = std::map<ChunkId, pb::ChunkRecord>;

// Return the chunk record before and after `change`, which must be of kind kChunk. The record is empty if the chunk did
// not exist then.
const pb::ChunkRecord& ChunkBefore(const RecordChange& change);
const pb::ChunkRecord& ChunkAfter(const RecordChange& change);

// Takes point-in-time views of the chunk records, as a starting point for counts that then track every change. A
// LevelDB snapshot alone won't do, because LevelDB lags behind the namespace thread. Watches changes of kind kChunk.
// Namespace thread; owner: ChunkService.
class ChunkMoments final : public RecordWatcher {
 public:
  ChunkMoments(Commit& commit, WalkThread& thread) : commit_(commit), thread_(thread) {}
  // Captures the chunk records as they are now. Waits until LevelDB has all changes so far, then calls `take_snapshot`
  // on the scan thread. If a chunk changes meanwhile, its old record is saved in `former`, and overrides the
  // snapshot's. Fails if a commit fails, unless the error is kReadOnly.
  Task<Status> Take(FormerChunks* former, FunctionRef<void(leveldb::DB*)> take_snapshot);
  void Changed(const RecordChange& change) override;
  WalkThread& thread() const { return thread_; }

 private:
  Commit& commit_;
  WalkThread& thread_;
  std::vector<FormerChunks*> noting_;
};

// Reads chunk records, singly, by server or all of them, as they were when Take was called. The reads block on LevelDB;
// Take does not. Use from one thread at a time.
class ChunkMoment {
 public:
  using Visit = FunctionRef<Status(ChunkId, const pb::ChunkRecord&)>;
  // The position of a scan through one server's chunks.
  struct Place {
    ServerId server;
    Key next;  // the key at which to resume; empty before the first step
    bool done = false;
  };

  Task<Status> Take(ChunkMoments& moments);
  // Returns the chunk's record, or an empty record if the chunk did not exist.
  Result<pb::ChunkRecord> Read(ChunkId chunk) const;
  // Visits about `most` further chunks that have a replica or part on `place->server`, and advances `place`.
  Status VisitHeld(Place* place, size_t most, Visit visit) const;
  // Visits about `most` further chunks of all servers, and sets `done` after the last. If a record could not be parsed,
  // the last call fails with kCorrupt.
  Status VisitAll(size_t most, FunctionRef<void(ChunkId, const pb::ChunkRecord&)> visit, bool* done);
  // Returns a reader of the LevelDB snapshot, for records other than chunks. These may be slightly newer than the chunk
  // records that Read returns.
  const DbReader& reader() const { return pass_->reader(); }

 private:
  FormerChunks former_;
  std::optional<ChunkPass> pass_;  // holds the LevelDB snapshot, and the position of VisitAll
};

}  // namespace shoal::meta
