// Usage and limits by owner inside a quota (pb::OwnerQuotas).
#pragma once

#include <array>
#include <compare>

#include "common/base/function_ref.h"
#include "common/proto/areas.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Whatever has a usage and can have limits: a quota as a whole, or one user or group in it.
struct Account {
  uint64_t quota = 0;
  pb::OwnerKind kind = pb::NO_OWNER;
  uint32_t owner = 0;

  // `key` is that of an OwnerRecord.
  static Account Of(const Key& key) {
    return {key.number(0), static_cast<pb::OwnerKind>(key.number(1)), static_cast<uint32_t>(key.number(2))};
  }
  bool is_owner() const { return kind != pb::NO_OWNER; }
  Key key() const { return {KeyKind::kOwner, quota, static_cast<uint64_t>(kind), owner}; }  // requires is_owner
  auto operator<=>(const Account&) const = default;
};

// The two accounts in a quota that an inode with this user and group counts for.
inline std::array<Account, 2> OwnersIn(uint64_t quota, uint32_t uid, uint32_t gid) {
  return {{{quota, pb::OWNER_USER, uid}, {quota, pb::OWNER_GROUP, gid}}};
}

inline const pb::OwnerQuotas::Rules& RulesFor(const pb::QuotaRecord& quota, pb::OwnerKind kind) {
  return kind == pb::OWNER_USER ? quota.owners().users() : quota.owners().groups();
}

// An owner's usage, with the limits in force. `record` is empty for an owner that has none.
pb::OwnerUsage DescribeOwner(const pb::QuotaRecord& quota, const Account& account, const pb::OwnerRecord& record);

// ---- parts of operations; the account's quota must exist ----

// The same, as it was before the operation. For a whole quota, this gives its usage and limits in that form.
Result<pb::OwnerUsage> ReadAccount(View& view, const Account& account);
// Lets `change` edit an owner's record, which is made or deleted as needed.
Status ChangeOwner(View& view, const Account& account, FunctionRef<void(pb::OwnerRecord&)> change);

// What the limits leave; kNoLimit where there is none.
uint64_t FreeBytes(const pb::OwnerUsage& usage);
uint64_t FreeFiles(const pb::OwnerUsage& usage);

}  // namespace shoal::meta
