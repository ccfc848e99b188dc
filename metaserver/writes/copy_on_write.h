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

// The copy is a new chunk, made on the servers of the old one where they have room. It takes the old one's place in the
// file, durably, before anybody may write it: a hand-in could not repeat it. Namespace thread; owner: ChunkService.
//
// Metadata backups name the old chunk, so its pieces are kept for as long as those backups. After a restore, all older
// chunks are copied while there is room: a newer backup may have them in a snapshot.
//
// Errors: kNoSpace, kNotEnoughServers, kUnavailable; kNotReady after a failed copy, which is worth another try.
class CopyOnWrite : ChunkContext {
 public:
  CopyOnWrite(const ChunkContext& context, const BackupMarks& marks, Recovery& recovery, Copier& copier)
      : ChunkContext(context), marks_(marks), recovery_(recovery), copier_(copier), ended_(background_.loop()) {}

  // Has the replicas of interrupted copies dropped.
  Task<Status> Start();

  // Part of every operation that lets a chunk be changed. When it succeeds, the file has the chunk to itself, or a hole
  // there: a sealed chunk without data is dropped.
  Status MakePrivate(View& view, InodeId id, uint64_t index);
  // See ChunkHooks.
  Status CheckCanShare() const;

 private:
  using Place = std::pair<InodeId, uint64_t>;
  struct Job {
    Place place;
    std::vector<ReplicaCopy> copies;  // none: there is nothing to do
    std::vector<Status> made;
  };

  int64_t KeptAfter(int64_t begin_ns) const;  // the end of keep-unknown
  Result<bool> MustCopy(View& view, InodeId id, const pb::ExtentRecord& extent, const pb::ChunkRecord& chunk) const;
  // Until when a metadata backup may name the chunk as its file's; 0: none does.
  Result<int64_t> NamedByBackupsUntil(View& view, ChunkId chunk, const pb::ChunkRecord& record) const;
  Task<Status> Run(Place place);
  Task<Status> Copy(Job* job);
  Task<Status> CopyAndSwitch(Job* job);
  Task<void> MakeOne(ReplicaCopy* copy, Status* made);
  Status Plan(View& view, Job* job);
  Status Switch(View& view, const Job& job);
  // Orders the drop of the planned replicas but those that are `used`, and forgets the plan.
  Status Close(View& view, ChunkId chunk, const std::vector<pb::ReplicaRecord>& used);

  const BackupMarks& marks_;
  Recovery& recovery_;
  Copier& copier_;
  std::set<Place> running_;
  WaitList ended_;
};

}  // namespace shoal::meta
