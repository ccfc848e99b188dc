// DirectoryMoves: which renamed directories Restore and Undo move back, and which they remove and make again.
#pragma once

#include <unordered_map>

#include "client/restore/revert_plan.h"

namespace shoal::api_internal {

// What earlier attempts at one plan have found. Owner: FindDifferences; on the loop. Errors: the engine's.
class DirectoryMoves {
 public:
  explicit DirectoryMoves(Shared& shared) : shared_(shared) {}

  // True: the plan has missed a move, or has one that is impossible, and must be made again.
  Task<Result<bool>> LearnFrom(const TreePlan& plan);

  // The `to` of a directory that is on both sides, though a walk may not see that: as when it has changed places with
  // its parent, and each hides the other's name. Otherwise null.
  const client::Attr* Missed(InodeId directory) const;
  bool CrossesQuota(InodeId directory) const { return crossing_.contains(directory); }

 private:
  Task<Result<InodeId>> QuotaOver(InodeId directory);

  Shared& shared_;
  std::unordered_map<InodeId, client::Attr> missed_;
  std::unordered_set<InodeId> crossing_;
  std::unordered_map<InodeId, InodeId> quotas_;  // answers of QuotaOver
};

}  // namespace shoal::api_internal
