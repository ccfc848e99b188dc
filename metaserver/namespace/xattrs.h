// Who may use which extended attributes, and those that are sent with an inode's attributes for clients to cache.
#pragma once

#include <string_view>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// What ext4 and the VFS ask of who reads or changes an attribute in user.*, trusted.* or security.*.
Status CheckXattrAccess(const pb::Caller& caller, const pb::InodeRecord& inode, std::string_view name, bool change);

// FillAttr, and Attr.xattrs for the caller's client. Reads the xattrs.
Status FillAttrAndXattrs(View& view, const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode,
                         pb::Attr* attr);

}  // namespace shoal::meta
