// What quotas count, and for which of them.
#pragma once

#include <map>
#include <vector>

#include "metaserver/namespace/ancestors.h"
#include "metaserver/namespace/owners.h"

namespace shoal::meta {

// As pb::Usage. Sums wrap around, since a few sparse files can have more bytes than they hold. A plain value.
struct Usage {
  int64_t bytes = 0, files = 0, directories = 0, allocated_bytes = 0, other_bytes = 0;

  // Nothing for null, and for an inode that only the trash keeps.
  static Usage Of(const pb::InodeRecord* inode);
  static Usage Of(const pb::Usage& stored);
  static Usage Of(const pb::OwnerRecord& stored) { return {stored.bytes(), stored.files()}; }
  void Add(const Usage& other, int sign = 1);
  void AddTo(pb::Usage* stored) const;
  void AddTo(pb::OwnerRecord* stored) const;
  // The part that is counted by owner.
  Usage ForOwner() const { return {bytes, files}; }
  bool operator==(const Usage&) const = default;
};

// Sums by owner, as counts and checks collect them.
using OwnerSums = std::map<Account, Usage>;
void AddToOwners(uint64_t quota, const pb::InodeRecord& inode, OwnerSums* sums);

// Ids of quotas, the nearest first.
using Quotas = std::vector<uint64_t>;

// ---- parts of operations ----
// Those that count what is in a directory.
Result<Quotas> QuotasIn(View& view, InodeId directory, When when = When::kNow);
// Those that count an inode: of its first directory, or of the last one that was known.
Result<Quotas> QuotasOf(View& view, const pb::InodeRecord& inode, When when = When::kNow);
// The first for a directory, else the second.
Result<Quotas> QuotasAt(View& view, InodeId id, const pb::InodeRecord& inode);
// For a file that has just got a name in `to`, in the place of one in `from` or (none) beside its others.
// kCrossDevice if it enters a quota that does not count it.
Status CheckCounted(View& view, InodeId file, InodeId from, InodeId to);

// What one operation does to one account.
struct UsageChange {
  Account account;
  Usage usage;
  bool unlinks = false;  // a name was removed: growth is then that of a hard link which now counts here
  bool orphans = false;  // a file has lost its last name, and counts until it is closed
  bool chowns = false;   // the growth is that of a file which has got this owner
};
// The last part of every operation: adds what its inodes gain and lose to their accounts. kCrossDevice if it moves
// a directory between quotas.
Result<std::vector<UsageChange>> CountUsage(View& view);

// Part of an operation: adds to the stored usage of an account, whose quota must exist.
Status AddUsage(View& view, const Account& account, const Usage& usage);

// Lowers the cluster's numbers to those of the quotas at an inode.
Status LimitToQuotas(View& view, InodeId id, pb::StatFsResponse* space);

}  // namespace shoal::meta
