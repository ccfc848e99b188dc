// The chunk records as they were at one moment of the namespace thread, for a pass on another thread.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "common/proto/record.pb.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/txn/applier.h"

namespace shoal::meta {

// Chunks that have changed since a moment, as they were then. One that did not exist has an empty record.
using FormerChunks = std::map<ChunkId, pb::ChunkRecord>;

// The two sides of a change of kind kChunk. An empty record stands for none.
const pb::ChunkRecord& ChunkBefore(const RecordChange& change);
const pb::ChunkRecord& ChunkAfter(const RecordChange& change);

// LevelDB lags behind the namespace thread, so no snapshot of it shows that thread's present. A count that is to follow
// all later changes needs exactly that. Watches kChunk. Namespace thread; owner: ChunkService.
class ChunkMoments final : public RecordWatcher {
 public:
  ChunkMoments(Commit& commit, WalkThread& thread) : commit_(commit), thread_(thread) {}
  // Calls `take_snapshot` on the thread for walks. With `former` in place of its own records, that snapshot shows the
  // moment at which this was awaited. Errors: those of a commit that fails meanwhile.
  Task<Status> Take(FormerChunks* former, FunctionRef<void(leveldb::DB*)> take_snapshot);
  void Changed(const RecordChange& change) override;
  WalkThread& thread() const { return thread_; }

 private:
  Commit& commit_;
  WalkThread& thread_;
  std::vector<FormerChunks*> noting_;
};

// Reads single chunks, and those of one server, as of a moment. Blocks, but for Take; one thread at a time.
class ChunkMoment {
 public:
  using Visit = FunctionRef<Status(ChunkId, const pb::ChunkRecord&)>;
  // How far the chunks of a server were visited. A plain value.
  struct Place {
    ServerId server;
    Key next;  // empty: not begun
    bool done = false;
  };

  Task<Status> Take(ChunkMoments& moments);
  // An empty record if there is none.
  Result<pb::ChunkRecord> Read(ChunkId chunk) const;
  // Visits about `most` more chunks that have a replica or part on the server.
  Status VisitHeld(Place* place, size_t most, Visit visit) const;
  const DbReader& reader() const { return reader_; }  // other records may be a little newer

 private:
  FormerChunks former_;
  std::optional<HeldSnapshot> snapshot_;
  DbReader reader_;
};

}  // namespace shoal::meta
