// DirectoryMoves: which renamed directories Restore and Undo move back, and which they remove and make again.
#pragma once

#include <unordered_map>

#include "client/restore/revert_plan.h"

namespace shoal::api_internal {

// Remembers what earlier attempts at one revert plan have learned about moved directories. Owner: FindDifferences; on
// the loop. Errors: the engine's.
class DirectoryMoves {
 public:
  explicit DirectoryMoves(Shared& shared) : shared_(shared) {}

  // Examines `plan`. Returns true if it must be made again, because it has missed a directory's move or has a move
  // across a quota boundary, which is impossible.
  Task<Result<bool>> LearnFrom(const TreePlan& plan);

  // If an earlier plan missed that `directory` was moved, returns its current attributes; otherwise null. Comparing the
  // trees can miss a move, for example when a directory has changed places with its parent.
  const client::Attr* Missed(InodeId directory) const;
  bool CrossesQuota(InodeId directory) const { return crossing_.contains(directory); }

 private:
  Task<Result<InodeId>> QuotaOver(InodeId directory);

  Shared& shared_;
  std::unordered_map<InodeId, client::Attr> missed_;
  std::unordered_set<InodeId> crossing_;
  // Caches QuotaOver: maps a directory to the nearest directory at or above it that has a quota.
  std::unordered_map<InodeId, InodeId> quotas_;
};

}  // namespace shoal::api_internal
