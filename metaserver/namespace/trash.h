// The records of the trash.
#pragma once

#include <string_view>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// All are parts of operations.

// For a name that is about to be removed, before anything else is changed: records it, if the trash is on there. Both
// inodes were read. Without a `removal`, a rename replaces it.
Status KeepInTrash(View& view, InodeId directory, std::string_view name, InodeId id, const pb::UnlinkRequest* removal);

// The data that dropping one of the inode's RemovedNames frees. Files that share their first chunk count as shared.
Result<uint64_t> BytesFreedFromTrash(View& view, InodeId id);

// Deletes one RemovedName, which need not exist, and an inode that only this has kept.
Status DropFromTrash(View& view, const Key& key);

}  // namespace shoal::meta
