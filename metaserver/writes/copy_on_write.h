// CopyOnWrite: gives a file its own copy of a chunk that a clone or snapshot has used.
#pragma once

#include <set>
#include <vector>

#include "metaserver/chunks/context.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/recovery/replica_copy.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

// Copies a chunk that a clone or snapshot has used, before a file writes to it. The copy is a new chunk, made on the
// old chunk's servers if they have room. Nobody may write the copy until it has durably replaced the old chunk in the
// file, because clients could not replay that step after a power cut. Namespace thread; owner: ChunkService.
//
// Metadata backups refer to the old chunk, so its replicas or parts are kept as long as those backups. After a metadata
// restore, chunks that predate the restore are also copied on write, if there is room: a backup newer than the restored
// one may have them in a snapshot.
//
// The errors include kNoSpace, kNotEnoughServers, kUnavailable, and kNotReady after a failed copy, which is worth
// retrying.
class CopyOnWrite : ChunkContext {
 public:
  CopyOnWrite(const ChunkContext& context, const BackupMarks& marks, Recovery& recovery, Copier& copier)
      : ChunkContext(context), marks_(marks), recovery_(recovery), copier_(copier), ended_(background_.loop()) {}

  // Orders the deletion of replicas left over from copies that a restart interrupted.
  Task<Status> Start();

  // Ensures that the file's chunk at `index` is not shared with a clone or snapshot, by copying it if needed. A shared
  // chunk that has no data is removed from the file instead, leaving a hole. Call in every operation that lets a chunk
  // be modified.
  Status MakePrivate(View& view, InodeId id, uint64_t index);
  // Returns OK if clones and snapshots may share chunks now, or else an error that says why not.
  Status CheckCanShare() const;

 private:
  using Place = std::pair<InodeId, uint64_t>;
  struct Job {
    Place place;
    std::vector<ReplicaCopy> copies;  // the replicas to make; empty if no copy is needed
    std::vector<Status> made;
  };

  // Returns `begin_ns` plus --keep-unknown, the time for which replicas that belong to no known chunk are kept. Returns
  // INT64_MAX if they are kept for ever.
  int64_t KeptAfter(int64_t begin_ns) const;
  Result<bool> MustCopy(View& view, InodeId id, const pb::ExtentRecord& extent, const pb::ChunkRecord& chunk) const;
  // Returns the time (ns) until which a metadata backup that refers to the chunk may exist, or 0 if no backup refers to
  // it.
  Result<int64_t> NamedByBackupsUntil(View& view, ChunkId chunk, const pb::ChunkRecord& record) const;
  Task<Status> Run(Place place);
  Task<Status> Copy(Job* job);
  Task<Status> CopyAndSwitch(Job* job);
  Task<void> MakeOne(ReplicaCopy* copy, Status* made);
  Status Plan(View& view, Job* job);
  Status Switch(View& view, const Job& job);
  // Ends a copy whose new chunk is `chunk`: deletes the record of its planned replicas, and orders the deletion of
  // those that are not in `used`.
  Status Close(View& view, ChunkId chunk, const std::vector<pb::ReplicaRecord>& used);

  const BackupMarks& marks_;
  Recovery& recovery_;
  Copier& copier_;
  std::set<Place> running_;
  WaitList ended_;
};

}  // namespace shoal::meta
