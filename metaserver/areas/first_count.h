// FirstCount: computes the initial usage of a new quota, in total and per user and group.
#pragma once

#include <set>
#include <span>

#include "metaserver/namespace/usage.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Counts a new quota's usage by walking its directory tree in a LevelDB snapshot, on a separate thread, while writers
// go on. Their changes update the quota's counters as usual, so the walk adds only the difference between its own total
// and the counters in that snapshot. After a restart, the walk starts over. Owner: AreaService; called on the namespace
// thread.
class FirstCount {
 public:
  FirstCount(Background& background, Driver& driver, Commit& commit, const AreaTable& areas, leveldb::DB* db)
      : background_(background), driver_(driver), commit_(commit), areas_(areas), db_(db) {}

  // Counts the quota's usage if necessary, and returns once the quota is counted or removed. Fails with the database's
  // read or write errors, and with kNotReady when the metaserver stops.
  Task<Status> Count(uint64_t quota);
  // Finishes the initial usage count of every quota that lacks one, also if no request is waiting for it.
  Task<Status> CountAll();

 private:
  bool IsCounting(uint64_t quota) const;
  Task<Status> Walk(uint64_t quota);
  Task<Status> AddOwners(uint64_t quota, const OwnerSums* sums);
  // Charges to `quota` those of `files` whose records name no parent directory, and stores the quota's id in each of
  // these records.
  Status Adopt(View& view, uint64_t quota, std::span<const InodeId> files);

  Background& background_;
  Driver& driver_;
  Commit& commit_;
  const AreaTable& areas_;
  leveldb::DB* db_;
  std::set<uint64_t> running_;
};

}  // namespace shoal::meta
