// FeedExpiry: deletes the records that a change feed no longer keeps.
#pragma once

#include <map>

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

// Deletes a change feed's records, oldest first, when they are too old, when the feed is too large, or when the feed
// was turned off. All feeds together may use a tenth of the metadata's disk; beyond that, the largest are trimmed.
// Records are deleted whether or not they have been read. Owned by FeedService; runs on the namespace thread.
class FeedExpiry {
 public:
  FeedExpiry(Background& background, const Namespace& ns, const FileSystem& file_system)
      : background_(background), ns_(ns), areas_(file_system.areas), clock_(file_system.life.clock) {}
  void Tick();

 private:
  // Returns whether change feed `id` may have anything to delete, because it is too large, has records that are too
  // old, or was turned off. `oldest_ns` is the time of its oldest record, or any earlier time.
  bool IsDue(uint64_t id, const pb::FeedState& feed, int64_t oldest_ns) const;
  void ShareDisk();
  Task<void> Run();
  Task<Status> DropOldest(uint64_t id);

  Background& background_;
  const Namespace& ns_;
  const AreaTable& areas_;
  const ExpiryClock& clock_;
  std::map<uint64_t, int64_t> oldest_ns_;  // by feed id: a time no later than its oldest record
  uint64_t most_bytes_ = UINT64_MAX;       // size limit per feed, so that all feeds fit into their share of the disk
  SteadyTime due_{};
};

}  // namespace shoal::meta
