// Adds and deletes the metadata records of trash entries.
#pragma once

#include <string_view>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// These functions run inside a metadata operation.

// Adds a trash entry for `name` in `directory`, if the trash is on there, or if `id` is a directory whose removed
// entries went to a trash that is not empty. Call it before removing the name or changing anything else, after both
// inodes were read. `removal` is null if a rename is replacing the name.
Status KeepInTrash(View& view, InodeId directory, std::string_view name, InodeId id, const pb::UnlinkRequest* removal);

// Estimates the bytes freed by deleting one of the inode's trash entries. Samples its chunks to leave out those shared
// with clones or snapshots.
Result<uint64_t> BytesFreedFromTrash(View& view, InodeId id);

// Deletes the trash entry `key`, if it exists. Deletes the inode too if only this entry kept it.
Status DropFromTrash(View& view, const Key& key);

}  // namespace shoal::meta
