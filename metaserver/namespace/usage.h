// What quotas count, and for which of them.
#pragma once

#include <vector>

#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {

// As pb::Usage. Sums wrap around, since a few sparse files can have more bytes than they hold. A plain value.
struct Usage {
  int64_t bytes = 0, files = 0, directories = 0, allocated_bytes = 0, other_bytes = 0;

  // Nothing for null, and for an inode that only the trash keeps.
  static Usage Of(const pb::InodeRecord* inode);
  static Usage Of(const pb::Usage& stored);
  void Add(const Usage& other, int sign = 1);
  void AddTo(pb::Usage* stored) const;
  bool operator==(const Usage&) const = default;
};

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

// What one operation does to one quota. A plain value.
struct UsageChange {
  uint64_t quota = 0;
  Usage usage;
  bool unlinks = false;  // a name was removed: growth is then that of a hard link which now counts here
  bool orphans = false;  // a file has lost its last name, and counts until it is closed
};
// The last part of every operation: adds what its inodes gain and lose to their quotas. kCrossDevice if it moves a
// directory between quotas.
Result<std::vector<UsageChange>> CountUsage(View& view);

// Lowers the cluster's numbers to those of the quotas at an inode.
Status LimitToQuotas(View& view, InodeId id, pb::StatFsResponse* space);

}  // namespace shoal::meta
