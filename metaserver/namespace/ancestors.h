// The directories above an inode. Areas are found through them, so making an area rewrites no inodes.
#pragma once

#include "common/base/function_ref.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Which state of an operation's view is read.
enum class When { kBefore, kNow };

// It has a name, and its record tells in which directories.
inline bool IsPlaced(const pb::InodeRecord& inode) { return inode.nlink() > 0 && inode.parent() != 0; }

// Part of an operation. Calls `visit` for a directory and those above it, until that returns false or the root is
// passed. False: a record is missing on the way.
Result<bool> WalkUp(View& view, When when, InodeId directory, FunctionRef<bool(InodeId, const pb::InodeRecord&)> visit);

// Whether a directory is `top` or below it, in the tree that the view reads.
Result<bool> IsWithin(View& view, InodeId directory, InodeId top);

}  // namespace shoal::meta
