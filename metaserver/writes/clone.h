// Cloner: CLONE_RANGE, by which files share chunks.
#pragma once

#include <vector>

#include "common/base/limits.h"
#include "common/proto/areas.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/scans.h"
#include "metaserver/writes/data_ops.h"

namespace shoal::meta {

class Mode;

// Makes a range of the target file share the source file's chunks. Other clients' leases are recalled, and both files
// then stay locked (BusyTable) until the last batch, so the source is cloned as of one instant. A source in a snapshot
// needs no lock. A chunk that a client may still be allowed to write first gets a new version, which locks that writer
// out.
// The target grows with each batch, so a crash leaves the range partly cloned, and the request may be repeated.
// Namespace thread; owner: ChunkService.
class Cloner : ChunkContext {
 public:
  Cloner(const ChunkContext& context, BusyTable& busy, Leases& leases, Mode& mode, Recovery& recovery,
         const CopyOnWrite& copy_on_write, Truncator& truncator, DataOps& data)
      : ChunkContext(context),
        busy_(busy),
        leases_(leases),
        mode_(mode),
        recovery_(recovery),
        copy_on_write_(copy_on_write),
        truncator_(truncator),
        data_(data) {}
  void Register() { driver_.OnTask(pb::CLONE_RANGE, this, &Cloner::CloneRange); }

 private:
  struct Job {
    const pb::CloneRangeRequest& request;
    pb::CloneRangeResponse& response;
    const InodeId source{request.source()}, target{request.inode()};
    std::vector<InodeId> busy{};
    bool old_tail = false;  // after a metadata restore, the source's chunks may hold stale bytes beyond its size
    // A fencing token (a rising number) allocated when the clone began. A chunk with a higher token got a new version
    // after that, which has already locked out its earlier writers.
    uint64_t fence = 0;
    uint64_t chunks() const { return (response.length() + kChunkSize - 1) / kChunkSize; }
  };

  Task<Result<TxnId>> CloneRange(CallInfo info, const pb::CloneRangeRequest& request, pb::CloneRangeResponse& response);
  Status Begin(View& view, Job* job);
  Result<const pb::InodeRecord*> NeedSource(View& view, const Job& job);
  Task<Status> ShareAll(const Job* job, SteadyTime deadline);
  // Returns the next page of chunk indices, starting at `from`, at which either file has an extent. Indices are
  // relative to the start of the cloned range.
  Task<Result<NumberPage>> NextPage(const Job* job, uint64_t from);
  Status SharePage(View& view, const Job& job, const NumberPage& page);
  bool NeedsNewVersion(const Job& job, const pb::ChunkRecord& record) const;
  Task<Status> RaiseAll(std::vector<RecoveryRequest> requests);
  Task<void> RaiseOne(RecoveryRequest request, Status* all);
  void Share(View& view, const Job& job, uint64_t index, ChunkId chunk);

  BusyTable& busy_;
  Leases& leases_;
  Mode& mode_;
  Recovery& recovery_;
  const CopyOnWrite& copy_on_write_;
  Truncator& truncator_;
  DataOps& data_;
};

}  // namespace shoal::meta
