#include "metaserver/chunks/writers.h"

#include <algorithm>

#include "metaserver/placement/replica_list.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/ids.h"

namespace shoal::meta {

bool HasWriter(const pb::ChunkRecord& record, SessionId session) {
  return std::find(record.writers().begin(), record.writers().end(), session.value) != record.writers().end();
}

bool ChunkWriters::MayWrite(SessionId session, InodeId id) const {
  Session* found = sessions_.Find(session);
  return found && (!found->resumed || sessions_.IsOpen(session, id));
}

// A session that is late to reconnect after a metaserver restart stays a writer, since it may return and commit its
// writes. It needs no fencing if the chunk's fencing token (`lease`) was issued since the restart, because writes with
// older tokens are then refused. A chunk gets a new token from a recovery or a conversion, or with a write grant when
// no writer needs fencing.
bool ChunkWriters::NeedsFence(const pb::ChunkRecord& record) const {
  const bool recovered = ids_.IsNew(IdAllocator::kLease, record.lease());
  return std::ranges::any_of(record.writers(), [&](uint64_t writer) {
    return sessions_.Lapsed(SessionId(writer)) || (!recovered && sessions_.IsLate(SessionId(writer)));
  });
}

// A writer that is merely late to reconnect does not count, since it may still commit what it wrote.
bool ChunkWriters::MayBeTorn(const pb::ChunkRecord& record) const {
  return record.torn() ||
         std::ranges::any_of(record.writers(), [&](uint64_t writer) { return sessions_.Lapsed(SessionId(writer)); });
}

bool ChunkWriters::MayBeWritten(const pb::ChunkRecord& record) const {
  if (NeedsFence(record)) return true;
  return record.references() == 0 && (busy_.Contains(InodeId(record.inode())) || MayBeGranted(record));
}

bool ChunkWriters::IsQuiet(const pb::ChunkRecord& record) const {
  return !HasPendingRaise(record) && !MayBeWritten(record);
}

bool ChunkWriters::MayBeGranted(const pb::ChunkRecord& record) const {
  const InodeId inode(record.inode());
  return std::any_of(record.writers().begin(), record.writers().end(),
                     [&](uint64_t writer) { return MayWrite(SessionId(writer), inode); });
}

}  // namespace shoal::meta
