// What happens to inodes that lose their names.
#pragma once

#include "common/base/ids.h"
#include "common/proto/record.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// One name less, which was in `directory` (nlink - 1, ctime); after the last one the inode becomes an orphan when some
// session has it open, else it is forgotten. The caller has read the record, and waited while it was busy. Returns what
// is left of it (which may be deleted in the view).
pb::InodeRecord LoseLink(View& view, InodeId id, InodeId directory, bool may_be_open);

// It has no name, and some session has it open: it goes with the last close.
void BecomeOrphan(View& view, InodeId id);
// It has a name (again).
void NoOrphan(View& view, InodeId id);

// Deletes the inode's record and xattrs, and leaves a ReapRecord where there are extents to drop. While the trash
// has a name of it, it only becomes dormant.
void ForgetInode(View& view, InodeId id, const pb::InodeRecord& inode);

}  // namespace shoal::meta
