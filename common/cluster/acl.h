// POSIX ACLs: what a file's owner allows to named users and groups (acl(5), POSIX 1003.1e draft 17). The metaserver
// decides by these rules, and clients predict its answers by them.
//
// An ACL has the form in which the kernel hands it out (linux/posix_acl_xattr.h): a version, then the entries. The
// empty string is no ACL. An inode keeps no access ACL that says no more than its mode.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/cluster/posix_rules.h"

namespace shoal {

inline constexpr std::string_view kAccessAcl = "system.posix_acl_access";
inline constexpr std::string_view kDefaultAcl = "system.posix_acl_default";
inline bool IsAclName(std::string_view name) { return name == kAccessAcl || name == kDefaultAcl; }

// A plain value.
struct AclEntry {
  // In the order in which an ACL must have them.
  enum Tag : uint16_t { kOwner = 0x01, kUser = 0x02, kOwningGroup = 0x04, kGroup = 0x08, kMask = 0x10, kOther = 0x20 };
  static constexpr uint32_t kNoId = UINT32_MAX;

  uint16_t tag = 0;
  uint16_t permissions = 0;
  uint32_t id = kNoId;  // of kUser and kGroup
};

std::vector<AclEntry> ParseAcl(std::string_view acl);
std::string AclValue(const std::vector<AclEntry>& entries);
// Setting a value without entries removes the ACL.
inline bool RemovesAcl(std::string_view value) { return value.size() <= sizeof(uint32_t); }
// kInvalidArgument, with what is wrong, unless `value` is a whole and valid ACL. The functions below need that.
Status CheckAcl(std::string_view value);
// The permission bits that an ACL stands for.
uint32_t AclToMode(std::string_view acl);

// An inode's mode and access ACL, which change together. A plain value.
struct ModeAndAcl {
  uint32_t mode = 0;
  std::string acl;
};
// What an inode of this mode has after its access ACL was set.
ModeAndAcl AfterSettingAcl(uint32_t mode, std::string_view acl);
// What a new inode that was asked for with this mode has in a directory with a default ACL. A new directory also gets
// the default ACL itself.
ModeAndAcl InheritAcl(uint32_t mode, std::string_view default_acl);
// The access ACL after chmod(2) has set this mode.
std::string AclAfterChmod(uint32_t mode, std::string_view acl);

// Whether the inode's access ACL, if it has one, decides in place of ModeGrants. Where the mask gives nothing, the
// kernel asks the mode.
inline bool AclDecides(const Ownership& inode, uint32_t uid) {
  return uid != 0 && uid != inode.uid && (inode.mode & S_IRWXG);
}

// Whether the ACL gives all of `access` to such a user. `in_group(gid)` says whether the user is in a named group.
template <typename InGroup>
bool AclGrants(std::string_view acl, uint32_t uid, uint32_t access, bool in_owning_group, InGroup in_group) {
  const uint32_t mode = AclToMode(acl), mask = mode >> 3;
  bool member = false;
  for (const AclEntry& entry : ParseAcl(acl)) {
    if (entry.tag == AclEntry::kUser && entry.id == uid) return (entry.permissions & mask & access) == access;
    const bool applies =
        entry.tag == AclEntry::kGroup ? in_group(entry.id) : entry.tag == AclEntry::kOwningGroup && in_owning_group;
    // One group that gives all of it is enough.
    if (applies && (entry.permissions & access) == access) return (mask & access) == access;
    member |= applies;
  }
  return !member && (mode & access) == access;
}

}  // namespace shoal
