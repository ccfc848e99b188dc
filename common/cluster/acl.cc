#include "common/cluster/acl.h"

#include <algorithm>
#include <bit>
#include <cstring>

namespace shoal {
namespace {

constexpr uint32_t kAclVersion = 2;
static_assert(sizeof(AclEntry) == 8 && std::endian::native == std::endian::little, "as in the xattr");

bool HasAclTag(const std::vector<AclEntry>& entries, uint16_t tag) {
  return std::ranges::find(entries, tag, &AclEntry::tag) != entries.end();
}

// Returns `acl` with its owner, group and other entries set to the bits of `mode`, or with `only_less` limited to them.
// The group bits apply to the mask entry if there is one.
std::string AclWithMode(std::string_view acl, uint32_t mode, bool only_less) {
  std::vector<AclEntry> entries = ParseAcl(acl);
  const uint16_t group = HasAclTag(entries, AclEntry::kMask) ? AclEntry::kMask : AclEntry::kOwningGroup;
  for (AclEntry& entry : entries) {
    const uint32_t bits = entry.tag == AclEntry::kOwner   ? mode >> 6
                          : entry.tag == group            ? mode >> 3
                          : entry.tag == AclEntry::kOther ? mode
                                                          : entry.permissions;
    entry.permissions = static_cast<uint16_t>((only_less ? entry.permissions & bits : bits) & 7);
  }
  return AclValue(entries);
}

}  // namespace

std::vector<AclEntry> ParseAcl(std::string_view acl) {
  acl.remove_prefix(std::min(acl.size(), sizeof kAclVersion));
  std::vector<AclEntry> entries(acl.size() / sizeof(AclEntry));
  if (!entries.empty()) std::memcpy(static_cast<void*>(entries.data()), acl.data(), entries.size() * sizeof(AclEntry));
  return entries;
}

std::string AclValue(const std::vector<AclEntry>& entries) {
  if (entries.empty()) return {};
  std::string value(reinterpret_cast<const char*>(&kAclVersion), sizeof kAclVersion);
  return value.append(reinterpret_cast<const char*>(entries.data()), entries.size() * sizeof(AclEntry));
}

Status CheckAcl(std::string_view value) {
  using enum AclEntry::Tag;
  uint32_t version = 0;
  if (value.size() >= sizeof version) std::memcpy(&version, value.data(), sizeof version);
  if (version != kAclVersion || (value.size() - sizeof version) % sizeof(AclEntry) != 0) {
    return Fail(ErrorCode::kInvalidArgument, "the ACL is not of version 2");
  }
  uint16_t last = 0;
  bool named = false;
  const std::vector<AclEntry> entries = ParseAcl(value);
  for (const AclEntry& entry : entries) {
    const bool has_id = entry.tag == kUser || entry.tag == kGroup;
    const bool known =
        has_id || entry.tag == kOwner || entry.tag == kOwningGroup || entry.tag == kMask || entry.tag == kOther;
    const bool in_order = entry.tag > last || (entry.tag == last && has_id);
    if (!known || !in_order || entry.permissions > 7 || (has_id && entry.id == AclEntry::kNoId)) {
      return Fail(ErrorCode::kInvalidArgument, "the ACL has an invalid entry");
    }
    named |= has_id;
    last = entry.tag;
  }
  if (!HasAclTag(entries, kOwner) || !HasAclTag(entries, kOwningGroup) || !HasAclTag(entries, kOther) ||
      (named && !HasAclTag(entries, kMask))) {
    return Fail(ErrorCode::kInvalidArgument, "the ACL lacks an entry for the owner, the group, others, or the mask");
  }
  return {};
}

uint32_t AclToMode(std::string_view acl) {
  uint32_t owner = 0, group = 0, other = 0;
  for (const AclEntry& entry : ParseAcl(acl)) {
    if (entry.tag == AclEntry::kOwner) owner = entry.permissions;
    // A mask entry comes after the owning group's entry, and so overrides it.
    if (entry.tag == AclEntry::kOwningGroup || entry.tag == AclEntry::kMask) group = entry.permissions;
    if (entry.tag == AclEntry::kOther) other = entry.permissions;
  }
  return owner << 6 | group << 3 | other;
}

ModeAndAcl AfterSettingAcl(uint32_t mode, std::string_view acl) {
  const bool says_more = acl.size() > sizeof kAclVersion + 3 * sizeof(AclEntry);
  return {(mode & ~0777u) | AclToMode(acl), says_more ? std::string(acl) : std::string()};
}

ModeAndAcl InheritAcl(uint32_t mode, std::string_view default_acl) {
  return AfterSettingAcl(mode, AclWithMode(default_acl, mode, true));
}

std::string AclAfterChmod(uint32_t mode, std::string_view acl) { return AclWithMode(acl, mode, false); }

}  // namespace shoal
