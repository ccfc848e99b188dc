// Permission checks for extended attributes, and the choice of those that are sent with an inode's attributes for
// clients to cache.
#pragma once

#include <string_view>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Checks that the caller may read or, with `change`, modify the attribute `name`. Follows the rules of ext4 and the VFS
// for user.*, trusted.* and security.*.
Status CheckXattrAccess(const pb::Caller& caller, const pb::InodeRecord& inode, std::string_view name, bool change);

// Fills `attr` like FillAttr, and adds the extended attributes that the caller's client may cache. Reads the inode's
// xattrs record.
Status FillAttrAndXattrs(View& view, const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode,
                         pb::Attr* attr);

}  // namespace shoal::meta
