// ChunkWriters: who may be writing a chunk.
#pragma once

#include "common/base/ids.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

class BusyTable;
class IdAllocator;
class Sessions;

bool HasWriter(const pb::ChunkRecord& record, SessionId session);

// Decides whether a chunk may be being written, from the current state of the writer sessions in its record. Namespace
// thread; owner: ChunkService.
class ChunkWriters {
 public:
  ChunkWriters(Sessions& sessions, const IdAllocator& ids, const BusyTable& busy)
      : sessions_(sessions), ids_(ids), busy_(busy) {}

  // Returns whether `session` may have permission to write a chunk of file `id`: it has the file open, or has not
  // reconnected since the metaserver restarted.
  bool MayWrite(SessionId session, InodeId id) const;
  // Returns whether a recovery must lock out a writer whose session expired, or did not reconnect in time after a
  // restart. Other clients may have its leases by now, while its last writes may be on only some replicas or still in
  // flight.
  bool NeedsFence(const pb::ChunkRecord& record) const;
  // Returns whether the chunk may have uncommitted bytes beyond the end of its file, left by a writer that is gone.
  bool MayBeTorn(const pb::ChunkRecord& record) const;
  // Returns whether one of the chunk's recorded writers may still have permission to write it.
  bool MayBeGranted(const pb::ChunkRecord& record) const;
  // Returns whether a client may be writing the chunk right now.
  bool MayBeWritten(const pb::ChunkRecord& record) const;
  // Returns whether no client can be writing the chunk, and no increase of its version is pending.
  bool IsQuiet(const pb::ChunkRecord& record) const;

 private:
  Sessions& sessions_;
  const IdAllocator& ids_;
  const BusyTable& busy_;
};

}  // namespace shoal::meta
