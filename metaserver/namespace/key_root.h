// Checks whether an inode lies within the root directory to which a client key is confined (ClientRights.root).
//
// Such a root always has a quota (QuotaRecord.key_root). So no directory is moved across its boundary, no hard link
// leads into it, and an inode that loses its name or its list of parents still records that it was inside
// (InodeRecord.quotas).
//
// These functions run inside a metadata operation. A caller whose key has no root passes every check.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Returns whether `directory` is the root of a client key. False once it is removed, or after a restore from a backup
// older than the key.
Result<bool> IsKeyRoot(View& view, InodeId directory);

// Returns whether the inode exists in the tree that `view` reads, and has a name within the root of the caller's key,
// or had its last known name there. In a snapshot, which ReadInRoot must have admitted, the snapshot's top directory
// serves as the root.
Result<bool> IsInRoot(View& view, const pb::Caller& caller, InodeId id);
// Returns whether an inode whose parents are unknown was within the root of the caller's key, judging by its quota ids.
bool WasInRoot(const AreaTable& areas, const pb::Caller& caller, const pb::InodeRecord& inode);
// Fails with kStale if the inode is not within the root of the caller's key, so that it looks deleted.
Status CheckInRoot(View& view, const pb::Caller& caller, InodeId id);

// Returns whether the snapshot is ready, and was taken of the caller's root directory or one below it. The view must
// read the live tree.
Result<bool> IsSnapshotInRoot(View& view, const pb::Caller& caller, uint64_t snapshot);
// Makes `view` read `snapshot` (0: the live tree). A snapshot outside the root of the caller's key fails with kStale,
// as if deleted.
Status ReadInRoot(View& view, const pb::Caller& caller, uint64_t snapshot);

// Returns the inode for ".." in directory `id`: its parent, or `id` itself if the parent is outside the caller's root.
Result<InodeId> ParentInRoot(View& view, const pb::Caller& caller, InodeId id, const pb::InodeRecord& directory);

}  // namespace shoal::meta
