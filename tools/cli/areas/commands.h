// The commands for trash, quotas, clones, snapshots, mirrors and change feeds.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/command.h"

namespace shoal::cli {

int RunTrashOn(const Arguments& arguments);
int RunTrashOff(const Arguments& arguments);
int RunTrashList(const Arguments& arguments);
int RunTrashEmpty(const Arguments& arguments);
int RunUndelete(const Arguments& arguments);
int RunQuotaSet(const Arguments& arguments);
int RunQuotaShow(const Arguments& arguments);
int RunQuotaRemove(const Arguments& arguments);
int RunClone(const Arguments& arguments);
int RunSnapshotCreate(const Arguments& arguments);
int RunSnapshotList(const Arguments& arguments);
int RunSnapshotDelete(const Arguments& arguments);
int RunSnapshotRename(const Arguments& arguments);
int RunSnapshotDiff(const Arguments& arguments);
int RunSnapshotSchedule(const Arguments& arguments);
int RunHeld(const Arguments& arguments);
int RunRestore(const Arguments& arguments);
int RunUndo(const Arguments& arguments);
int RunMirror(const Arguments& arguments);
int RunChangesOn(const Arguments& arguments);
int RunChangesOff(const Arguments& arguments);
int RunChangesShow(const Arguments& arguments);
int RunChangesList(const Arguments& arguments);
int RunWatch(const Arguments& arguments);

// Returns, for shell completion, the names of the snapshots that cover the path in `arguments`, which may also hold
// cluster options. Returns an empty list on any error.
std::vector<std::string> SnapshotNames(const Arguments& arguments);

}  // namespace shoal::cli
