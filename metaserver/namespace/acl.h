// POSIX ACLs: what a file's owner allows to named users and groups (acl(5), POSIX 1003.1e draft 17).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/proto/meta.pb.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

// Inodes keep ACLs as the kernel hands them out in these xattrs (linux/posix_acl_xattr.h): a version, then tag,
// permissions and id of each entry. One that says no more than the mode is not kept.
inline constexpr std::string_view kAccessAcl = "system.posix_acl_access";
inline constexpr std::string_view kDefaultAcl = "system.posix_acl_default";
inline bool IsAclName(std::string_view name) { return name == kAccessAcl || name == kDefaultAcl; }

// kInvalidArgument, with what is wrong, unless `value` is a whole and valid ACL.
Status CheckAcl(std::string_view value);
// Whether the inode's access ACL gives all of `wanted` (as CheckAccess) to a caller who does not own it.
bool AclGrants(const pb::Caller& caller, const pb::InodeRecord& inode, uint32_t wanted);
// Gives the inode a checked access ACL, and with it the mode's permission bits.
void SetAccessAcl(std::string_view value, pb::InodeRecord* inode);
// After chmod(2): the ACL says the same as the mode again.
void FollowMode(pb::InodeRecord* inode);
// What a new inode of type and permission `mode` gets in a directory with a default ACL.
void InheritAcl(const pb::InodeRecord& parent, pb::InodeRecord* inode);

}  // namespace shoal::meta
