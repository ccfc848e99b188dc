// Truncator: shortens and extends files, in one atomic batch of metadata changes where possible.
#pragma once

#include <optional>

#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class CopyOnWrite;
class Leases;
class Recovery;
class Repairer;

// Changes the sizes of files. A truncation that cuts inside a written chunk, or deletes too many extents for one batch,
// runs as a background job. The job durably records its intent, sends the cut through the chunk's replicas like a
// write, and deletes the later extents in small batches. A last batch sets the size and removes the intent. Other
// operations on the inode wait meanwhile (BusyTable).
//
// A job that can't start, as with too few servers, fails. Once its intent is stored, it is retried after failures and
// after a restart. Namespace thread; owner: ChunkService.
class Truncator : ChunkContext {
 public:
  Truncator(const ChunkContext& context, BusyTable& busy, const Leases& leases, Recovery& recovery, Repairer& repairer,
            CopyOnWrite& copy_on_write)
      : ChunkContext(context),
        busy_(busy),
        leases_(leases),
        recovery_(recovery),
        repairer_(repairer),
        copy_on_write_(copy_on_write) {}
  // Sets the file's size, and deletes the data beyond it. Implements ChunkHooks::Truncate, which lists the caller's
  // duties.
  Status Truncate(View& view, InodeId id, uint64_t size);
  // Zeroes the bytes in the file's last chunk that lie beyond its size, once after each restore of the metadata from a
  // backup. They may have been written after the backup, and must not show when the file grows. Call inside an
  // operation, before the file can grow.
  Status CutTail(View& view, InodeId id);
  // Clears the bytes that a dead client may have written to the chunk at `index` without committing the new size. They
  // lie beyond the end of the file, where POSIX promises zeros if the file grows. Zeroes them, or deletes the chunk if
  // it holds none of the file's data. Call inside an operation, before permitting a write to the chunk. Requires that
  // the requesting client has committed all its own writes there. Does nothing while others may write there too.
  Status ClearTorn(View& view, InodeId id, uint64_t index);
  // Clears any bytes that a dead client left beyond the end of the file, in the chunk that holds the end (see
  // ClearTorn). Call before the file grows.
  Status ClearEnd(View& view, InodeId id);
  // While `held` is true, no new truncation job records its intent or cuts a chunk. Jobs that have already recorded
  // theirs go on.
  void Hold(bool held) { held_ = held; }
  std::vector<InodeId> FilesBeingCut() const { return {intents_.begin(), intents_.end()}; }
  // Resumes the truncations whose intents were stored before a restart. When this returns, their inodes are marked
  // busy, so other operations on them wait.
  Task<Status> Start();
  // Deletes the inode's extents with indices from `first` to `last` inclusive, a few in each metadata batch.
  Task<Status> DropBatches(InodeId id, uint64_t first, uint64_t last);

 private:
  struct Job {
    InodeId id;
    pb::TruncateIntent intent;
    ContentChange change;            // who asked for the truncation, for change feeds; unknown after a restart
    bool begun = false;              // the job's TruncateIntent record has been stored
    bool tail = false;               // the size stays; the job only zeroes bytes beyond the end of the file
    ChunkId cut;                     // the chunk that the job cuts, if any
    uint32_t cut_version = 0;        // the chunk's version when it was cut; 0 if there was nothing to cut
    std::optional<uint32_t> blocks;  // how many of the chunk's blocks hold data after the cut
    // There was no space for the writable copy that an erasure-coded or shared chunk needs before it can be cut. The
    // chunk is marked `torn` instead, so that it is cut when the file next grows.
    bool no_room = false;
    // The block in which the cut falls is corrupt on all replicas. That block is left as it is, and the cut starts at
    // the next block.
    bool lost = false;
    // The result of the job's latest attempt, shared with the operation that waits for the job.
    std::shared_ptr<Status> result = std::make_shared<Status>();
  };
  Task<Status> RunJob(InodeId id, uint64_t size, bool tail, ContentChange change = {});
  Task<void> Drive(Job job);
  Task<Status> Steps(Job* job);
  Status Begin(View& view, Job* job, bool* nothing);
  Status CheckCanCut(ChunkId chunk, const pb::ChunkRecord& record) const;
  Task<Status> Cut(Job* job);
  Status LeaveUncut(View& view, const Job& job, const Error& why);
  Task<Status> SendCut(Job* job, uint64_t write_id, bool* done, int* corrupt);
  // Returns true if a writer of the chunk has not reconnected since the metaserver restarted. Bytes beyond the end of
  // the file may then be committed ones, whose commit was lost in a power cut and has yet to be replayed.
  bool MayBeMissed(const pb::ChunkRecord& record) const;
  bool NeedsClearing(InodeId file, const pb::ChunkRecord* record) const;
  Task<Status> DropTorn(InodeId id, uint64_t index);
  Status Commit(View& view, const Job& job);

  BusyTable& busy_;
  const Leases& leases_;
  Recovery& recovery_;
  Repairer& repairer_;
  CopyOnWrite& copy_on_write_;
  std::unordered_set<InodeId> intents_;  // the inodes whose TruncateIntent record is stored
  bool held_ = false;
};

}  // namespace shoal::meta
