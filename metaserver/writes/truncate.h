// Truncator: makes files shorter (and longer), in one batch where that can be done.
#pragma once

#include <optional>

#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class CopyOnWrite;
class Recovery;
class Repairer;

// A truncation that cuts inside a written chunk, or drops more extents than one batch takes, is a job: a durable
// intent, the cut as a numbered write of the chunk's chain, the extents behind it in bounded batches, then one batch
// that sets the size and removes the intent. The inode is busy (BusyTable) all the while. A job that can't be begun
// (too few servers) ends, with its error; one whose intent is stored goes on until it is done: after failures, and
// after a restart. Namespace thread; owner: ChunkService.
class Truncator : ChunkContext {
 public:
  Truncator(const ChunkContext& context, BusyTable& busy, Recovery& recovery, Repairer& repairer,
            CopyOnWrite& copy_on_write)
      : ChunkContext(context), busy_(busy), recovery_(recovery), repairer_(repairer), copy_on_write_(copy_on_write) {}
  // See ChunkHooks::Truncate.
  Status Truncate(View& view, InodeId id, uint64_t size);
  // After a restore, before a file of before it grows: bytes that were written behind its end since the backup become
  // zeros (once). Part of an operation; the file must be there.
  Status CutTail(View& view, InodeId id);
  // A client wrote and died before it committed the new size: its bytes stand in the replicas behind the file's end,
  // where POSIX promises zeros to whoever makes the file longer. Before somebody writes to the chunk with this index
  // they become zeros, or the chunk goes when it has nothing of the file. Part of an operation. The caller knows that
  // the client which asks has committed all that it has written there.
  Status ClearTorn(View& view, InodeId id, uint64_t index);
  // The same of the chunk in which the file ends, before it gets longer.
  Status ClearEnd(View& view, InodeId id);
  // See ChunkHooks::HoldCuts.
  void Hold(bool held) { held_ = held; }
  std::vector<InodeId> FilesBeingCut() const { return {intents_.begin(), intents_.end()}; }
  // Resumes the jobs whose intents are stored. They are busy when this ends.
  Task<Status> Start();
  // Drops the extents [first, last] of an inode as far as they exist, in bounded batches.
  Task<Status> DropBatches(InodeId id, uint64_t first, uint64_t last);

 private:
  struct Job {
    InodeId id;
    pb::TruncateIntent intent;
    ContentChange change;            // who asked for it; after a restart, nobody is known
    bool begun = false;              // the intent is stored
    bool tail = false;               // only the bytes behind the end are cut off
    ChunkId cut;                     // was cut
    uint32_t cut_version = 0;        // ... at this version; 0: there was nothing to cut
    std::optional<uint32_t> blocks;  // that have data after that
    // A coded or shared chunk can't be copied for the cut. It is marked as torn, and cut when the file grows again.
    bool no_room = false;
    bool lost = false;  // the block at the cut is good nowhere: it stays as it is, and what is behind it is cut off
    std::shared_ptr<Status> result = std::make_shared<Status>();  // of the last try, when it ends
  };
  Task<Status> RunJob(InodeId id, uint64_t size, bool tail, ContentChange change = {});
  Task<void> Drive(Job job);
  Task<Status> Steps(Job* job);
  Status Begin(View& view, Job* job, bool* nothing);
  Status CheckCanCut(ChunkId chunk, const pb::ChunkRecord& record) const;
  Task<Status> Cut(Job* job);
  Status LeaveUncut(View& view, const Job& job, const Error& why);
  Task<Status> SendCut(Job* job, uint64_t write_id, bool* done, int* corrupt);
  // Whether a client that has not come back after a restart may have committed bytes of which a power cut left no
  // trace.
  bool MayBeMissed(const pb::ChunkRecord& record) const;
  Task<Status> DropTorn(InodeId id, uint64_t index);
  Status Commit(View& view, const Job& job);

  BusyTable& busy_;
  Recovery& recovery_;
  Repairer& repairer_;
  CopyOnWrite& copy_on_write_;
  std::unordered_set<InodeId> intents_;  // that are stored
  bool held_ = false;
};

}  // namespace shoal::meta
