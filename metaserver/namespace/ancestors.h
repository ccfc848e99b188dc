// Walks the directories above an inode. Its trash, snapshots and feeds are found this way, so enabling them on a
// directory rewrites no inodes below it.
#pragma once

#include "common/base/function_ref.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Whether to read records as they were before the current operation, or with its changes.
enum class When { kBefore, kNow };

// Returns whether the inode has a name, and its record says in which directories.
inline bool IsPlaced(const pb::InodeRecord& inode) { return inode.nlink() > 0 && inode.parent() != 0; }

// Calls `visit` for `directory` and then each ancestor up to the root, until it returns false. Returns false if a
// record is missing or the parents form a cycle. Call inside a metadata operation.
Result<bool> WalkUp(View& view, When when, InodeId directory, FunctionRef<bool(InodeId, const pb::InodeRecord&)> visit);

// Returns whether `directory` is `top` or below it, in the tree that the view reads. A removed directory is below none.
Result<bool> IsWithin(View& view, InodeId directory, InodeId top);

}  // namespace shoal::meta
