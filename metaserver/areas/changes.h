// ChangeOps: LIST_CHANGES and BLAME.
#pragma once

#include "metaserver/areas/credit.h"
#include "metaserver/areas/snapshot_maker.h"
#include "metaserver/ops/namespace.h"

namespace shoal::meta {

// A record that has changed between two snapshots is held by the first of them or by one in between, so the work is
// that of the changes, not of the tree. Owner: AreaService; namespace thread.
class ChangeOps {
 public:
  ChangeOps(const Namespace& ns, const AreaTable& areas, CreditLedger& credit, SnapshotMaker& maker)
      : ns_(ns), areas_(areas), credit_(credit), maker_(maker) {}
  void Register();

 private:
  Task<Result<TxnId>> List(CallInfo info, const pb::ListChangesRequest& request, pb::ListChangesResponse& response);
  // A page of the past inodes that snapshots from `place` down to `oldest` hold. It moves `place` behind them.
  Task<Result<std::vector<ScannedRecord>>> ReadHeld(uint64_t oldest, pb::ChangesPlace* place);
  // The newest snapshot below this number, even if it is being deleted; 0: none.
  uint64_t HolderBelow(uint64_t number) const;

  const Namespace& ns_;
  const AreaTable& areas_;
  CreditLedger& credit_;
  SnapshotMaker& maker_;
};

}  // namespace shoal::meta
