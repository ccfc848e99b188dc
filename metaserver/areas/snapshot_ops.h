// SnapshotOps: the requests that create, delete, rename and list snapshots.
#pragma once

#include "metaserver/areas/snapshot_maker.h"
#include "metaserver/events/journal.h"

namespace shoal::meta {

// Handles the requests that create, delete, rename and list snapshots. Owner: AreaService; namespace thread.
class SnapshotOps {
 public:
  SnapshotOps(const Namespace& ns, const AreaTable& areas, Journal& journal, SnapshotMaker& maker)
      : ns_(ns), areas_(areas), journal_(journal), maker_(maker) {}
  void Register();

 private:
  Task<Result<TxnId>> Create(CallInfo info, const pb::CreateSnapshotRequest& request,
                             pb::CreateSnapshotResponse& response);
  Task<Result<TxnId>> Delete(CallInfo info, const pb::DeleteSnapshotRequest& request,
                             pb::DeleteSnapshotResponse& response);
  Task<Result<TxnId>> Rename(CallInfo info, const pb::RenameSnapshotRequest& request,
                             pb::RenameSnapshotResponse& response);
  Status List(View& view, const pb::ListSnapshotsRequest& request, pb::ListSnapshotsResponse& response);
  Result<pb::SnapshotRecord*> Change(View& view, const pb::Caller& caller, uint64_t number, pb::SnapshotRecord* before);
  void Note(const CallInfo& info, const pb::SnapshotRecord& snapshot, const std::string& what);

  const Namespace& ns_;
  const AreaTable& areas_;
  Journal& journal_;
  SnapshotMaker& maker_;
};

}  // namespace shoal::meta
