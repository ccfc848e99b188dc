// Handles inodes that lose their names: keeps them while they are open, and then deletes them.
#pragma once

#include "common/base/ids.h"
#include "common/proto/record.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Removes the inode's link in `directory`: lowers nlink and updates ctime. After the last link, the inode is kept as an
// orphan if it `may_be_open` or the request is a replay, and is otherwise deleted (ForgetInode). Requires that the
// caller has read the record, and waited for any multi-step size change. Returns a copy of the updated record.
pb::InodeRecord LoseLink(View& view, InodeId id, InodeId directory, bool may_be_open);

// Records that the inode has no name but may still be open, so that it is deleted after the last close.
void BecomeOrphan(View& view, InodeId id);
// Cancels the inode's deletion at its last close, because it now has a name.
void NoOrphan(View& view, InodeId id);

// Deletes the inode's record and xattrs, and queues its extents for deletion in the background. If the trash still
// refers to the inode, only marks it as dormant (hidden from clients) instead.
void ForgetInode(View& view, InodeId id, const pb::InodeRecord& inode);

}  // namespace shoal::meta
