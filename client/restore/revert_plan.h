// What Restore and Undo will do. `from` is the state in the snapshot, and `to` the one that is reverted: the live tree,
// or the snapshot that was just taken of it.
//
// Tasks run on the loop, and their arguments outlive them. Errors: the engine's, and kCancelled.
#pragma once

#include "client/changes/tree_plan.h"
#include "client/restore/revert_source.h"

namespace shoal::api_internal {

// Begins a plan, with directories and names. `to`: a snapshot, or 0.
Task<Status> FindDifferences(Shared& shared, const Work& work, const RevertSource& source, uint64_t to, TreePlan& plan);

// Whose changes Undo reverts. A plain value.
struct UndoScope {
  uint32_t uid = 0;
  int64_t since_ns = 0;
  bool in_repository = false;  // the top is, as IsInRepository means it
};
// For Undo: lets all else stay, and marks the conflicts.
Task<Status> LimitToUser(Shared& shared, const Work& work, UndoScope scope, uint64_t from, uint64_t to, TreePlan& plan);

// Then fills in the files.
Task<Status> PlanFiles(Shared& shared, const Work& work, TreePlan& plan);

// What users are told of it. False: `each` has returned that. Any thread.
bool ReportPlan(const TreePlan& plan, const std::function<bool(const Change&)>& each);

// ApplyPlan with clones of the snapshot's files, and a sync. `to` must be a snapshot.
Task<Status> ApplyRevertPlan(Shared& shared, TreeWork& work, TreePlan& plan);

}  // namespace shoal::api_internal
