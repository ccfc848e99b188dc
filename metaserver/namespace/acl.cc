#include "metaserver/namespace/acl.h"

#include <sys/stat.h>

#include <bit>
#include <cstring>
#include <vector>

#include "metaserver/namespace/permission.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kVersion = 2;
constexpr uint32_t kNobody = UINT32_MAX;  // the id of entries that have none

enum Tag : uint16_t { kUserObj = 0x01, kUser = 0x02, kGroupObj = 0x04, kGroup = 0x08, kMask = 0x10, kOther = 0x20 };

struct Entry {
  uint16_t tag;
  uint16_t permissions;
  uint32_t id;
};
static_assert(sizeof(Entry) == 8 && std::endian::native == std::endian::little, "as in the xattr");

using Entries = std::vector<Entry>;

Entries Parse(std::string_view value) {
  Entries entries(value.size() < sizeof kVersion ? 0 : (value.size() - sizeof kVersion) / sizeof(Entry));
  if (!entries.empty()) std::memcpy(entries.data(), value.data() + sizeof kVersion, entries.size() * sizeof(Entry));
  return entries;
}

std::string ValueOf(const Entries& entries) {
  std::string value(reinterpret_cast<const char*>(&kVersion), sizeof kVersion);
  return value.append(reinterpret_cast<const char*>(entries.data()), entries.size() * sizeof(Entry));
}

const Entry* FindTag(const Entries& entries, uint16_t tag) {
  for (const Entry& entry : entries) {
    if (entry.tag == tag) return &entry;
  }
  return nullptr;
}

// The group bits of the mode are the mask's, if there is one.
uint16_t GroupTag(const Entries& entries) { return FindTag(entries, kMask) ? kMask : kGroupObj; }

uint32_t ModeOf(const Entries& entries) {
  return uint32_t{FindTag(entries, kUserObj)->permissions} << 6 |
         uint32_t{FindTag(entries, GroupTag(entries))->permissions} << 3 | FindTag(entries, kOther)->permissions;
}

// Takes away what the mode does not give, or sets just that.
void Apply(uint32_t mode, bool only_less, Entries* entries) {
  const uint16_t group = GroupTag(*entries);
  for (Entry& entry : *entries) {
    uint32_t bits = entry.tag == kUserObj ? mode >> 6
                    : entry.tag == group  ? mode >> 3
                    : entry.tag == kOther ? mode
                                          : entry.permissions;
    entry.permissions = static_cast<uint16_t>((only_less ? entry.permissions & bits : bits) & 7);
  }
}

void Keep(const Entries& entries, pb::InodeRecord* inode) {
  inode->set_mode((inode->mode() & ~0777u) | ModeOf(entries));
  if (entries.size() > 3) inode->set_access_acl(ValueOf(entries));
  else inode->clear_access_acl();
}

}  // namespace

Status CheckAcl(std::string_view value) {
  uint32_t version = 0;
  if (value.size() >= sizeof version) std::memcpy(&version, value.data(), sizeof version);
  if (version != kVersion || (value.size() - sizeof version) % sizeof(Entry) != 0) {
    return Fail(ErrorCode::kInvalidArgument, "the ACL is not of version 2");
  }
  uint16_t last = 0;
  bool named = false;
  const Entries entries = Parse(value);
  for (const Entry& entry : entries) {
    const bool has_id = entry.tag == kUser || entry.tag == kGroup;
    const bool known =
        has_id || entry.tag == kUserObj || entry.tag == kGroupObj || entry.tag == kMask || entry.tag == kOther;
    const bool in_order = entry.tag > last || (entry.tag == last && has_id);
    if (!known || !in_order || entry.permissions > 7 || (has_id && entry.id == kNobody)) {
      return Fail(ErrorCode::kInvalidArgument, "the ACL has an invalid entry");
    }
    named |= has_id;
    last = entry.tag;
  }
  if (!FindTag(entries, kUserObj) || !FindTag(entries, kGroupObj) || !FindTag(entries, kOther) ||
      (named && !FindTag(entries, kMask))) {
    return Fail(ErrorCode::kInvalidArgument, "the ACL lacks an entry for the owner, the group, others, or the mask");
  }
  return {};
}

bool AclGrants(const pb::Caller& caller, const pb::InodeRecord& inode, uint32_t wanted) {
  const Entries entries = Parse(inode.access_acl());
  const Entry* mask = FindTag(entries, kMask);
  const uint32_t most = mask ? mask->permissions : 7;
  bool member = false;
  for (const Entry& entry : entries) {
    if (entry.tag == kUser && entry.id == caller.uid()) return (entry.permissions & most & wanted) == wanted;
    if (entry.tag != kGroupObj && entry.tag != kGroup) continue;
    if (!InGroup(caller, entry.tag == kGroup ? entry.id : inode.gid())) continue;
    member = true;
    // One group that gives all of it is enough.
    if ((entry.permissions & wanted) == wanted) return (most & wanted) == wanted;
  }
  return !member && (inode.mode() & wanted) == wanted;
}

void SetAccessAcl(std::string_view value, pb::InodeRecord* inode) { Keep(Parse(value), inode); }

void FollowMode(pb::InodeRecord* inode) {
  if (inode->access_acl().empty()) return;
  Entries entries = Parse(inode->access_acl());
  Apply(inode->mode(), false, &entries);
  inode->set_access_acl(ValueOf(entries));
}

void InheritAcl(const pb::InodeRecord& parent, pb::InodeRecord* inode) {
  Entries entries = Parse(parent.default_acl());
  Apply(inode->mode(), true, &entries);
  Keep(entries, inode);
  if (S_ISDIR(inode->mode())) inode->set_default_acl(parent.default_acl());
}

}  // namespace shoal::meta
