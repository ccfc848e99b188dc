// The records of the trash.
#pragma once

#include <string_view>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// All are parts of operations.

// For a name that is about to be removed or `replaced`, before anything else is changed: records it, if the trash is on
// there. Both inodes were read.
Status KeepInTrash(View& view, InodeId directory, std::string_view name, InodeId id, bool replaced);

// Deletes one RemovedName, which need not exist, and an inode that only this has kept.
Status DropFromTrash(View& view, const Key& key);

}  // namespace shoal::meta
