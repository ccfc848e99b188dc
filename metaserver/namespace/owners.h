// Usage and limits per user and group within a directory's quota (pb::OwnerQuotas).
#pragma once

#include <array>
#include <compare>

#include "common/base/function_ref.h"
#include "common/proto/areas.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Identifies what usage is charged to and limits apply to: a directory's quota as a whole, or one user or group in it.
struct Account {
  uint64_t quota = 0;
  pb::OwnerKind kind = pb::NO_OWNER;
  uint32_t owner = 0;

  // Returns the account whose OwnerRecord is stored under `key`.
  static Account Of(const Key& key) {
    return {key.number(0), static_cast<pb::OwnerKind>(key.number(1)), static_cast<uint32_t>(key.number(2))};
  }
  bool is_owner() const { return kind != pb::NO_OWNER; }
  // Returns the key of the account's OwnerRecord. Requires is_owner().
  Key key() const { return {KeyKind::kOwner, quota, static_cast<uint64_t>(kind), owner}; }
  auto operator<=>(const Account&) const = default;
};

// Returns the user's and the group's account in `quota`. An inode with this uid and gid is charged to both.
inline std::array<Account, 2> OwnersIn(uint64_t quota, uint32_t uid, uint32_t gid) {
  return {{{quota, pb::OWNER_USER, uid}, {quota, pb::OWNER_GROUP, gid}}};
}

inline const pb::OwnerQuotas::Rules& RulesFor(const pb::QuotaRecord& quota, pb::OwnerKind kind) {
  return kind == pb::OWNER_USER ? quota.owners().users() : quota.owners().groups();
}

// Returns a user's or group's usage, with the limits that apply to it. Pass an empty `record` if the owner has no
// record.
pb::OwnerUsage DescribeOwner(const pb::QuotaRecord& quota, const Account& account, const pb::OwnerRecord& record);

// ---- functions that run inside an operation; the account's quota must exist ----

// Returns the account's usage and limits as they were before the current operation. Also works for the account of a
// whole quota.
Result<pb::OwnerUsage> ReadAccount(View& view, const Account& account);
// Calls `change` to edit a user's or group's record. Creates the record if it is missing, and deletes it if it ends up
// empty.
Status ChangeOwner(View& view, const Account& account, FunctionRef<void(pb::OwnerRecord&)> change);

// Return how many more bytes or files the limits allow, or kNoLimit if there is no limit.
uint64_t FreeBytes(const pb::OwnerUsage& usage);
uint64_t FreeFiles(const pb::OwnerUsage& usage);

}  // namespace shoal::meta
