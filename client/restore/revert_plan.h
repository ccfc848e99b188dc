// Plans the changes that Restore and Undo will make. `from` is the state in the snapshot. `to` is the state to be
// reverted: the live tree, or a snapshot that was just taken of it.
//
// The tasks run on the client's event loop, and their arguments must outlive them. Their errors include the engine's,
// kCancelled, and kBusy if the tree changes meanwhile.
#pragma once

#include "client/changes/tree_plan.h"
#include "client/restore/revert_source.h"

namespace shoal::api_internal {

// Fills in the directories and names of `plan` by comparing `source` with the snapshot number `to`, or with the live
// tree if `to` is 0.
Task<Status> FindDifferences(Shared& shared, const Work& work, const RevertSource& source, uint64_t to, TreePlan& plan);

// Selects the changes that Undo reverts: those of one user since a given time.
struct UndoScope {
  uint32_t uid = 0;
  int64_t since_ns = 0;
  bool in_repository = false;  // whether the tree's top is inside a directory such as .git
};
// Limits an Undo's plan to the changes in `scope`, so that other changes are kept, and marks the conflicts.
Task<Status> LimitToUser(Shared& shared, const Work& work, UndoScope scope, uint64_t from, uint64_t to, TreePlan& plan);

// Fills in `plan.files`. Call it after FindDifferences and, for an Undo, after LimitToUser.
Task<Status> PlanFiles(Shared& shared, const Work& work, TreePlan& plan);

// Calls `each` for the changes and conflicts of the plan that are shown to the user. Stops and returns false if `each`
// returns false. May be called on any thread.
bool ReportPlan(const TreePlan& plan, const std::function<bool(const Change&)>& each);

// Carries out the plan by cloning the snapshot's files. Then syncs, unless the work has failed with kTimeout. It
// notices that a file has changed since planning only if the plan has compared two snapshots.
Task<Status> ApplyRevertPlan(Shared& shared, TreeWork& work, TreePlan& plan);

}  // namespace shoal::api_internal
