// Checks whether an inode lies within the root directory to which a client key is confined (ClientRights.root).
//
// Such a root always has a quota (QuotaRecord.key_root). So no directory is moved across its boundary, no new hard link
// leads into it, and an inode that loses its name or its list of parents still records that it was inside
// (InodeRecord.quotas).
//
// These functions run inside a metadata operation. For a caller without a root (Caller.root is 0), every inode counts
// as inside.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Returns whether `directory` is one to which a client key is confined. Returns false once the directory is removed, or
// after a restore from a backup older than the key.
Result<bool> IsKeyRoot(View& view, InodeId directory);

// Returns whether the inode exists in the tree that `view` reads, and has a name (or had its last one) in the subtree
// to which the caller's key is confined. If `view` reads a snapshot, it must have been selected with ReadInRoot, and
// the snapshot's top directory takes the place of that subtree's root.
Result<bool> IsInRoot(View& view, const pb::Caller& caller, InodeId id);
// Returns whether an inode whose parents are unknown was in the subtree to which the caller's key is confined. That
// subtree always has a quota, so this checks whether the inode lists that quota.
bool WasInRoot(const AreaTable& areas, const pb::Caller& caller, const pb::InodeRecord& inode);
// Fails with kStale, as if the inode were deleted, if it is outside the subtree to which the caller's key is confined.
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
