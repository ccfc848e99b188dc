// Restores a single file for a caller who may take no snapshot first.
//
// The version that is replaced stays beside the file under another name, or goes to the trash under that name. The
// tasks run on the event loop, and their arguments must outlive them. They return the engine's errors.
#pragma once

#include "client/changes/tree_plan.h"
#include "client/restore/revert_source.h"

namespace shoal::api_internal {

// How one file will be restored. A plain value.
struct OwnFileRevert {
  client::Attr present;  // has no inode if the file is missing
  // The file or its old version is another user's. It then keeps its inode, and gets only the old content, as by cp.
  bool in_place = false;
  std::string kept;  // the name for the present version; empty if none is replaced
};

// Returns whether `source` is one regular file, whose directory exists.
bool IsSingleFile(const RevertSource& source);
// Checks that the caller may restore the file, and that there is room, without changing anything. `plan` compares the
// snapshot with the live tree. `suffix` is appended to the file's name to make `kept`.
Task<Result<OwnFileRevert>> PlanOwnFile(Shared& shared, const RevertSource& source, const TreePlan& plan,
                                        const std::string& suffix);
Task<Status> RestoreOwnFile(Shared& shared, TreeWork& work, const RevertSource& source, TreePlan& plan,
                            const OwnFileRevert& how);

}  // namespace shoal::api_internal
