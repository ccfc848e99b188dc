// Immutable and append-only inodes (chattr +i, +a). The kernel does not enforce these flags on a FUSE file system, so
// the metaserver does, following Linux's fs/namei.c, fs/attr.c and fs/xattr.c.
#pragma once

#include "common/cluster/file_flags.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

Result<uint32_t> FlagsOf(View& view, InodeId id, const pb::InodeRecord& inode);
// Fails with kNotPermitted if the inode has any of `flags`.
Status CheckFlags(View& view, InodeId id, const pb::InodeRecord& inode, uint32_t flags);
// Fails with kNotPermitted if the inode's immutable or append-only flag forbids an open(2) with `open_flags`.
Status CheckFlagsForOpen(View& view, InodeId id, const pb::InodeRecord& inode, uint32_t open_flags);

}  // namespace shoal::meta
