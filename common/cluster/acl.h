// POSIX ACLs: what a file's owner allows to named users and groups (acl(5), POSIX 1003.1e draft 17). The metaserver
// decides by these rules, and clients predict its answers by them.
//
// An ACL is stored in the kernel's xattr format (linux/posix_acl_xattr.h): a version, then the entries. The empty
// string means no ACL. An access ACL that is equivalent to the mode bits is not stored.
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

// One entry of a POSIX ACL, laid out as in the extended attribute.
struct AclEntry {
  // In the order in which an ACL must have them.
  enum Tag : uint16_t { kOwner = 0x01, kUser = 0x02, kOwningGroup = 0x04, kGroup = 0x08, kMask = 0x10, kOther = 0x20 };
  static constexpr uint32_t kNoId = UINT32_MAX;

  uint16_t tag = 0;
  uint16_t permissions = 0;
  uint32_t id = kNoId;  // the uid for kUser, the gid for kGroup
};

std::vector<AclEntry> ParseAcl(std::string_view acl);
std::string AclValue(const std::vector<AclEntry>& entries);
// Setting a value without entries removes the ACL.
inline bool RemovesAcl(std::string_view value) { return value.size() <= sizeof(uint32_t); }
// Fails with kInvalidArgument and the reason unless `value` is a complete, valid ACL. The functions below require a
// valid ACL.
Status CheckAcl(std::string_view value);
// Returns the mode's permission bits that correspond to `acl`.
uint32_t AclToMode(std::string_view acl);

// An inode's mode and access ACL, which change together.
struct ModeAndAcl {
  uint32_t mode = 0;
  std::string acl;
};
// Returns the mode and stored ACL of an inode with `mode` after its access ACL is set to `acl`.
ModeAndAcl AfterSettingAcl(uint32_t mode, std::string_view acl);
// Returns the mode and access ACL of an inode created with `mode` in a directory that has `default_acl`. A new
// directory must also get the default ACL itself.
ModeAndAcl InheritAcl(uint32_t mode, std::string_view default_acl);
// Returns the access ACL after chmod(2) has set `mode`.
std::string AclAfterChmod(uint32_t mode, std::string_view acl);

// Returns whether the inode's access ACL, if any, decides this user's access instead of the mode bits. As in the
// kernel, it does not for root, for the owner, or if the ACL's mask (the mode's group bits) is empty.
inline bool AclDecides(const Ownership& inode, uint32_t uid) {
  return uid != 0 && uid != inode.uid && (inode.mode & S_IRWXG);
}

// Returns whether the ACL grants all of `access` to `uid`, who is neither root nor the owner. `in_group(gid)` says
// whether the user is in a named group.
template <typename InGroup>
bool AclGrants(std::string_view acl, uint32_t uid, uint32_t access, bool in_owning_group, InGroup in_group) {
  const uint32_t mode = AclToMode(acl), mask = mode >> 3;
  bool member = false;
  for (const AclEntry& entry : ParseAcl(acl)) {
    if (entry.tag == AclEntry::kUser && entry.id == uid) return (entry.permissions & mask & access) == access;
    const bool applies =
        entry.tag == AclEntry::kGroup ? in_group(entry.id) : entry.tag == AclEntry::kOwningGroup && in_owning_group;
    // One matching group entry that grants all requested bits is enough, subject to the mask.
    if (applies && (entry.permissions & access) == access) return (mask & access) == access;
    member |= applies;
  }
  return !member && (mode & access) == access;
}

}  // namespace shoal
