// Replica: one replica of a chunk on this server, as its requests see it.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>

#include "chunkserver/replica/replica_file.h"
#include "chunkserver/replica/write_order.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal {

class Disk;

// Whether an error says that the replica is no longer what was written, or gone.
inline bool IsBadReplica(ErrorCode code) {
  return code == ErrorCode::kCorrupt || code == ErrorCode::kIo || code == ErrorCode::kNoReplica;
}

// Made when a request first touches the replica; lives until it is dropped. Shared by the store and by requests under
// way, on any thread. Locks are taken in the order: sync, io, mutex; none is held across a suspension.
class Replica {
 public:
  Replica(ChunkId chunk_id, InstanceId instance_id, Disk& on_disk)
      : chunk(chunk_id), instance(instance_id), disk(on_disk) {}

  const ChunkId chunk;
  const InstanceId instance;
  Disk& disk;
  std::pair<ChunkId, InstanceId> name() const { return {chunk, instance}; }
  bool suspect() const;  // it may be an old copy (Suspects)
  // Not 0: it is this part of a coded chunk. Known once its header was read.
  std::atomic<uint32_t> part{0};
  Status CheckWhole() const {
    if (part == 0) return {};
    return Fail(ErrorCode::kNotPermitted, "it is a part of a coded chunk, which never changes");
  }

  std::mutex sync;       // held by a sync or a version raise of the file (disk threads)
  std::shared_mutex io;  // exclusive: a write to the file; shared: reads (try only, on a loop)

  std::mutex mutex;                   // guards what follows
  std::shared_ptr<ReplicaFile> file;  // null: not open
  ChunkVersion version;               // zero: the header was not read yet
  bool exists = true;                 // false: its first write will make the file
  bool dropped = false;
  bool set_aside = false;    // it serves only recoveries, until one of them raises it
  std::optional<Error> bad;  // no longer to be trusted, and why
  // Not bad, but in places it does not match its checksums. The rest of it is right, and served; it takes part in
  // writes and recoveries, and the next SET_VERSION makes it whole from the others.
  std::optional<Error> damaged;
  WriteOrder order;
  bool in_doubt = false;               // it was reported that a recovery must look at it (ReplicaFile::in_doubt)
  bool all_in_doubt = false;           // while its file is in doubt, its clean regions are so, too
  bool applying = false;               // a disk thread is at work on `order`
  bool recovering = false;             // a SET_VERSION is at work
  bool name_synced = true;             // its directory entry is durable
  uint64_t changes = 0;                // writes applied; those of earlier processes count as one
  uint64_t synced_changes = 0;         // of these, known to be durable
  uint64_t changed_bytes = 0;          // the payloads of the writes applied
  uint64_t synced_bytes = 0;           // of these, known to be durable
  bool cleaning = false;               // in the disk's list of those to be cleaned (ReplicaFile::Clean)
  Requester writer{};                  // of the last write applied
  bool awaits_turn = false;            // its write-back waits for that client's turn
  std::vector<Callback> idle_waiters;  // told when `applying` ends

  std::atomic<bool> touched{false};  // used since the store last looked for files to close
};

}  // namespace shoal
