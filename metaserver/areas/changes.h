// ChangeOps: handles LIST_CHANGES (which inodes changed since a snapshot) and BLAME (who changed them).
#pragma once

#include "metaserver/areas/credit.h"
#include "metaserver/areas/snapshot_maker.h"
#include "metaserver/ops/namespace.h"

namespace shoal::meta {

// Finds what changed between two snapshots. The old value of a changed record is stored under the older snapshot or
// under one in between, so the cost depends on the number of changes, not on the size of the tree. Owner: AreaService;
// namespace thread.
class ChangeOps {
 public:
  ChangeOps(const Namespace& ns, const AreaTable& areas, CreditLedger& credit, SnapshotMaker& maker)
      : ns_(ns), areas_(areas), credit_(credit), maker_(maker) {}
  void Register();

 private:
  Task<Result<TxnId>> List(CallInfo info, const pb::ListChangesRequest& request, pb::ListChangesResponse& response);
  // Reads one page of the old inode versions stored under the snapshots from `place` down to number `oldest`, and
  // advances `place` past them.
  Task<Result<std::vector<ScannedRecord>>> ReadHeld(uint64_t oldest, pb::ChangesPlace* place);
  // Returns the newest snapshot with a number below `number`, even if it is being deleted, or 0 if there is none.
  uint64_t HolderBelow(uint64_t number) const;

  const Namespace& ns_;
  const AreaTable& areas_;
  CreditLedger& credit_;
  SnapshotMaker& maker_;
};

}  // namespace shoal::meta
