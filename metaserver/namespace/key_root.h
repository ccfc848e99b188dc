// What lies within the root of a client key (ClientRights.root).
//
// A root always has a quota (QuotaRecord.key_root). So no directory crosses its edge, no hard link leads in, and an
// inode that loses its name or the list of its directories remembers that it was inside (InodeRecord.quotas).
//
// All of these are parts of operations. A caller without a root passes each.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// False once the directory is removed, and after a restore from a backup that is older than its key.
Result<bool> IsKeyRoot(View& view, InodeId directory);

// Whether the inode exists in the tree that the view reads, and has a name within the root, or lost its last known one
// there. In a snapshot, which must have passed ReadInRoot, the snapshot's directory takes the place of the root.
Result<bool> IsInRoot(View& view, const pb::Caller& caller, InodeId id);
// For a record that does not tell its directories.
bool WasInRoot(const AreaTable& areas, const pb::Caller& caller, const pb::InodeRecord& inode);
// kStale if not IsInRoot: what is outside looks deleted.
Status CheckInRoot(View& view, const pb::Caller& caller, InodeId id);

// Whether a snapshot is ready, and of the root or a directory below it. The view reads the live tree.
Result<bool> IsSnapshotInRoot(View& view, const pb::Caller& caller, uint64_t snapshot);
// View::ReadAt, to which all other snapshots look deleted.
Status ReadInRoot(View& view, const pb::Caller& caller, uint64_t snapshot);

// What ".." is in a directory: itself, where that would lead outside.
Result<InodeId> ParentInRoot(View& view, const pb::Caller& caller, InodeId id, const pb::InodeRecord& directory);

}  // namespace shoal::meta
