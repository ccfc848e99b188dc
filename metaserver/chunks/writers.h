// ChunkWriters: who may be writing a chunk.
#pragma once

#include "common/base/ids.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

class BusyTable;
class IdAllocator;
class Sessions;

bool HasWriter(const pb::ChunkRecord& record, SessionId session);

// Judges the writers that a record names by how their sessions are now. Namespace thread; owner: ChunkService.
class ChunkWriters {
 public:
  ChunkWriters(Sessions& sessions, const IdAllocator& ids, const BusyTable& busy)
      : sessions_(sessions), ids_(ids), busy_(busy) {}

  // The session may hold a write grant of a chunk of this file: it has it open, or has not been heard of since a
  // restart.
  bool MayWrite(SessionId session, InodeId id) const;
  // A writer's session has lapsed, or was not back in time after a restart, so that others may have its leases: its
  // last bytes may be on some replicas only, or still on their way. A recovery ends that.
  bool NeedsFence(const pb::ChunkRecord& record) const;
  // Behind the end of its file it may have bytes that were never committed, and whose writer is gone.
  bool MayBeTorn(const pb::ChunkRecord& record) const;
  // One of its writers may hold a grant.
  bool MayBeGranted(const pb::ChunkRecord& record) const;
  // Somebody may be writing the chunk at this instant.
  bool MayBeWritten(const pb::ChunkRecord& record) const;
  // Nobody may, and no raise of its version is pending.
  bool IsQuiet(const pb::ChunkRecord& record) const;

 private:
  Sessions& sessions_;
  const IdAllocator& ids_;
  const BusyTable& busy_;
};

}  // namespace shoal::meta
