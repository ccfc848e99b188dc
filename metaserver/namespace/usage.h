// Quota accounting: what an inode adds to a quota's usage, and which quotas it is charged to.
#pragma once

#include <map>
#include <vector>

#include "metaserver/namespace/ancestors.h"
#include "metaserver/namespace/owners.h"

namespace shoal::meta {

// The amounts that a quota counts, with the fields of pb::Usage. The sizes of a few sparse files can overflow 64 bits,
// so Add moves whole units of 4 EiB from `bytes` to `excess`. What it leaves is still over any sensible limit.
struct Usage {
  int64_t bytes = 0, files = 0, directories = 0, allocated_bytes = 0, other_bytes = 0, excess = 0;

  // Returns what the inode adds to a quota's usage: zero if it is null, or exists only in the trash.
  static Usage Of(const pb::InodeRecord* inode);
  static Usage Of(const pb::Usage& stored);
  static Usage Of(const pb::OwnerRecord& stored) {
    return {.bytes = stored.bytes(), .files = stored.files(), .excess = stored.excess()};
  }
  void Add(const Usage& other, int sign = 1);
  void AddTo(pb::Usage* stored) const;
  void AddTo(pb::OwnerRecord* stored) const;
  // Returns only the fields that are counted per user and group: bytes and files.
  Usage ForOwner() const { return {.bytes = bytes, .files = files, .excess = excess}; }
  bool operator==(const Usage&) const = default;
};

// Usage per user and group, as collected by a recount or a consistency check.
using OwnerSums = std::map<Account, Usage>;
void AddToOwners(uint64_t quota, const pb::InodeRecord& inode, OwnerSums* sums);

// Ids of quotas, the nearest first.
using Quotas = std::vector<uint64_t>;

// ---- functions that run inside an operation ----
// Returns the quotas that the contents of `directory` are charged to: its own and those of its ancestors.
Result<Quotas> QuotasIn(View& view, InodeId directory, When when = When::kNow);
// Returns the quotas that `inode` is charged to: those that cover its parent directory (with hard links, the first
// parent in its record). If it has no name or no known parent, returns the quotas that it was last charged to.
Result<Quotas> QuotasOf(View& view, const pb::InodeRecord& inode, When when = When::kNow);
// Returns the quotas that growth at inode `id` is charged to: for a directory, those of its contents (QuotasIn); for
// any other inode, those of the inode itself (QuotasOf).
Result<Quotas> QuotasAt(View& view, InodeId id, const pb::InodeRecord& inode);
// Checks that a file's new name in directory `to` doesn't bypass a quota. `from` is the directory of the file's old
// name, or 0 for an additional hard link. Fails with kCrossDevice if the name enters a quota that the file is not
// charged to, unless the program was already told of success (View::prepaid).
Status CheckCounted(View& view, InodeId file, InodeId from, InodeId to);

// The change that one operation makes to the usage of one account (a quota, or a user or group in it).
struct UsageChange {
  Account account;
  Usage usage;
  bool unlinks = false;  // A file lost one hard link, and is now charged to this account because of another link.
  bool orphans = false;  // a file lost its last name, but is charged until it is closed
  bool chowns = false;   // a file is now charged to this user or group after a chown
};
// Charges the operation's inode changes to their quota accounts, and returns the change of each account. Runs at the
// end of every operation that changes a record. Fails with kCrossDevice if the operation moves a directory between
// quotas.
Result<std::vector<UsageChange>> CountUsage(View& view);

// Adds `usage` to the stored usage of `account`, whose quota must exist. Runs inside an operation.
Status AddUsage(View& view, const Account& account, const Usage& usage);

// Adjusts the cluster-wide statfs numbers in `space` to the limits and usage of the quotas that cover inode `id`.
Status LimitToQuotas(View& view, InodeId id, pb::StatFsResponse* space);

}  // namespace shoal::meta
