// FirstCount: finds the usage of a new quota, and that of its owners.
#pragma once

#include <set>
#include <span>

#include "metaserver/namespace/usage.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Walks the tree in a LevelDB snapshot on a thread of its own, while writers go on. Their changes are added to the
// quota all the time, so the walk only has to supply what the same snapshot's records lack. After a restart it begins
// again. Owner: AreaService; namespace thread.
class FirstCount {
 public:
  FirstCount(Background& background, Driver& driver, Commit& commit, const AreaTable& areas, leveldb::DB* db)
      : background_(background), driver_(driver), commit_(commit), areas_(areas), db_(db) {}

  // Ends when the quota is counted or gone. Errors: kIo, kCorrupt; kNotReady when the metaserver stops.
  Task<Status> Count(uint64_t quota);
  // Those that nobody waits for.
  Task<Status> CountAll();

 private:
  bool IsCounting(uint64_t quota) const;
  Task<Status> Walk(uint64_t quota);
  Task<Status> AddOwners(uint64_t quota, const OwnerSums* sums);
  // Files without a known directory note the quota themselves.
  Status Adopt(View& view, uint64_t quota, std::span<const InodeId> files);

  Background& background_;
  Driver& driver_;
  Commit& commit_;
  const AreaTable& areas_;
  leveldb::DB* db_;
  std::set<uint64_t> running_;
};

}  // namespace shoal::meta
