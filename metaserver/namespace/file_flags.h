// Immutable and append-only inodes (chattr +i, +a). The kernel knows nothing of these flags of a FUSE file system, so
// what they forbid is refused here, as its fs/namei.c, fs/attr.c and fs/xattr.c do for others.
#pragma once

#include "common/cluster/file_flags.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

Result<uint32_t> FlagsOf(View& view, InodeId id, const pb::InodeRecord& inode);
// kNotPermitted if the inode has one of `flags`.
Status CheckFlags(View& view, InodeId id, const pb::InodeRecord& inode, uint32_t flags);
// The same for opening it with these flags of open(2).
Status CheckFlagsForOpen(View& view, InodeId id, const pb::InodeRecord& inode, uint32_t open_flags);

}  // namespace shoal::meta
